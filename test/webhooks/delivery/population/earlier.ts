// The figures of earlier releases. `npm run population -- --record` plays those releases, and writes the file.
import { readFileSync, writeFileSync } from 'node:fs'
import type { Figures } from './play.ts'

export const earlierReleases = { '0.6.0': 'cd497e7b', '0.7.0': '7dee4793' }

/** By way and endpoint, such as `drains 12`: the figures of each release, oldest first. */
export type Earlier = Map<string, Figures[]>

const file = new URL('earlier.tsv', import.meta.url)
const columns = ['median', 'p99', 'requests', 'reached'] as const
const versions = Object.keys(earlierReleases)

export function readEarlier(): Earlier {
  const [, ...lines] = readFileSync(file, 'utf8').trim().split(/\r?\n/)
  return new Map(
    lines.map((line) => {
      const [way, number, ...values] = line.split('\t')
      const next = (): object => Object.fromEntries(columns.map((column) => [column, Number(values.shift())]))
      return [`${way} ${number}`, versions.map(next) as Figures[]]
    }),
  )
}

export function writeEarlier(earlier: Earlier): void {
  const head = [
    'way',
    'endpoint',
    ...versions.flatMap((version) => columns.map((name) => `${version} ${name}`)),
  ]
  const rows = [...earlier].map(([name, all]) => [
    ...name.split(' '),
    ...all.flatMap((figures) => columns.map((column) => figures[column])),
  ])
  writeFileSync(file, [head, ...rows].map((row) => `${row.join('\t')}\n`).join(''))
}
