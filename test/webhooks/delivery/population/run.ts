// `npm run population`: delivers to generated endpoints, and compares the figures with those of earlier releases.
import { parseArgs } from 'node:util'
import pg from 'pg'
import { startThrowawayPostgres } from '../../../support/throwaway-postgres.ts'
import { earlierReleases, readEarlier, writeEarlier, type Earlier } from './earlier.ts'
import type { Endpoint } from './generate.ts'
import { judge, type Verdict } from './judge.ts'
import { play, type Figures } from './play.ts'
import { loadRelease } from './release-code.ts'
import { groupsOf, ways, type Way } from './ways.ts'

const usage = `Usage: npm run population -- [--all] [--record] [ENDPOINT…]
  ENDPOINT  a number: only the plays that have this endpoint
  --all  prints every endpoint, and not only those that are late
  --record  plays the earlier releases, and stores their figures. Do that after a change of the generator`

const flag = { type: 'boolean', default: false } as const
const { values, positionals } = parseArgs({
  options: { all: flag, record: flag, help: flag },
  allowPositionals: true,
})
if (values.help) {
  console.log(usage)
  process.exit()
}

const server = await startThrowawayPostgres({ io_method: 'sync' })
const admin = new pg.Client(server.url)
await admin.connect()
const urlOf = (name: string): string => new URL(name, server.url).href
const isChosen = ({ number }: Endpoint): boolean =>
  positionals.length === 0 || positionals.includes(`${number}`)

/** @param commit default: the working tree */
async function* playAll(commit?: string): AsyncGenerator<[Way, Endpoint, Figures]> {
  const code = await loadRelease(commit)
  await admin.query('create database migrated')
  await code.migratedTemplate.prepare(urlOf('migrated'))
  for (const way of Object.keys(ways) as Way[])
    for (const endpoints of groupsOf(way).filter((group) => group.some(isChosen))) {
      await admin.query('create database played template migrated')
      const database = await code.driveDatabase(urlOf('played'))
      const platform = new code.DrivenPlatform([database], ways[way].options)
      const figures = await play(platform, endpoints)
      await platform.close()
      await database.close()
      await admin.query('drop database played with (force)')
      for (const [n, endpoint] of endpoints.entries()) yield [way, endpoint, figures[n]!]
    }
  await admin.query('drop database migrated with (force)')
}

async function record(): Promise<void> {
  const played: Earlier = new Map()
  for (const commit of Object.values(earlierReleases))
    for await (const [way, { number }, figures] of playAll(commit))
      played.set(`${way} ${number}`, [...(played.get(`${way} ${number}`) ?? []), figures])
  writeEarlier(new Map([...readEarlier(), ...played]))
}

async function compare(): Promise<void> {
  const earlier = readEarlier()
  const verdicts: Verdict[] = []
  const versions = [...Object.keys(earlierReleases), 'today'].join(' | ')
  console.log(`${versions}: median s / 99th percentile s / requests / most runs of one event`)
  for await (const [way, endpoint, figures] of playAll()) {
    const verdict = judge(way, endpoint, figures, earlier.get(`${way} ${endpoint.number}`)!)
    verdicts.push(verdict)
    if (verdict.isFaulty) console.log(`FAULT ${verdict.line}`)
    else if (verdict.isLate) console.log(`${verdict.line}\n  ${verdict.reason}`)
    else if (values.all) console.log(verdict.line)
  }
  const faults = verdicts.filter(({ isFaulty }) => isFaulty).length
  const excused = verdicts.filter(({ isLate, isFaulty }) => isLate && !isFaulty).length
  console.log(`${verdicts.length} endpoints: ${excused} late for a known reason, ${faults} faults`)
  process.exitCode = faults === 0 ? 0 : 1
}

try {
  await (values.record ? record() : compare())
} finally {
  await admin.end()
  await server.close()
}
