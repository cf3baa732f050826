import { compact } from './format.ts'
import { lastRelease } from './options.ts'
import type { CaseResult, PartResult } from './results.ts'
import { spread } from './stats.ts'

/** The medians of `--before` and of this checkout, for the terminal. */
export function changeLines(results: readonly PartResult[]): string[] {
  const lines = results.flatMap(({ cases }) => cases.flatMap(changeLine))
  return lines.length === 0 ? [] : ['\nThe last release, and this checkout:', ...lines]
}

function changeLine({ id, units, contestants }: CaseResult): string[] {
  const both = [lastRelease, 'Millrace'].flatMap((wanted) =>
    contestants.filter(({ name }) => name === wanted),
  )
  if (both.length < 2) return []
  const changes = Object.entries(units).map(([metric, unit]) => {
    const medians = both.map(({ samples }) => spread(samples.map((sample) => sample[metric]!)).median)
    const percent = Math.round(100 * (medians[1]! / medians[0]! - 1))
    const change = Number.isFinite(percent) ? ` (${percent > 0 ? '+' : ''}${percent}%)` : ''
    return `${medians.map(compact).join(' → ')} ${unit}${change}`
  })
  return [`  ${id}: ${changes.join('; ')}`]
}
