import { table } from '../../scripts/markdown.ts'
import { compact } from '../harness/format.ts'
import type { PartResult } from '../harness/results.ts'
import { spread } from '../harness/stats.ts'
import { goalRows, measuredRows, peerOf, peersAhead, type Measured, type Row } from './rows.ts'
import { comparisons, furtherRows, topics } from './topics.ts'
import { valueText } from './verdict-text.ts'

const queues = ['pg-boss', 'graphile-worker', 'BullMQ']

/** Millrace and the job queues, side by side. */
export function comparisonTable(rows: readonly Row[], results: readonly PartResult[]): string {
  const measured = measuredRows(rows, results)
  if (measured.length === 0) return 'No run is kept. `npm run bench -- installed` fills this in.'
  const cells = measured.map((one) => [
    `${one.what} (${one.unit})`,
    compact(one.own.median),
    ...queues.map((queue) =>
      one.others
        .filter(({ name }) => peerOf(name) === queue)
        .map(({ name, median }) => [...name.split(', ').slice(1), compact(median)].join(': '))
        .join('; '),
    ),
    ratioText(one, 'the best'),
  ])
  const head = ['', 'Millrace', 'pg-boss', 'graphile-worker', 'BullMQ on Postgres', 'ratio']
  return `${table(head, cells)}\n\nFrom the part ${linkTo(measured[0]!.result.part)}.`
}

/** The rows of some parts, in the order of the parts. */
export function topicTable(parts: readonly string[], results: readonly PartResult[]): string {
  const cells = topicRows(parts, results).map((one, n, all) => [
    one.result === all[n - 1]?.result ? '' : linkTo(one.result.part),
    one.what,
    `${one.verdicts.some(({ goal }) => goal.against !== null) ? compact(one.own.median) : valueText({ value: one.own })} ${one.unit}${transactionsText(one, 'Millrace')}`,
    one.others
      .map(({ name, median }) => `${nameOf(name)}: ${compact(median)}${transactionsText(one, name)}`)
      .join('; '),
    ratioText(one, 'the best on Postgres'),
  ])
  const missing = parts.filter((name) => !results.some(({ part }) => part === name))
  return [
    ...(cells.length > 0 ? [table(['part', 'what', 'Millrace', 'beside', 'ratio'], cells)] : []),
    ...(missing.length > 0 ? [`No run is kept of ${missing.map(linkTo).join(' or ')}.`] : []),
  ].join('\n\n')
}

/** What stands beside a CPU time, if the case has counted transactions. */
function transactionsText({ result, case: id, metric }: Measured, contestant: string): string {
  const { units, contestants } = result.cases.find((one) => one.id === id)!
  if (metric !== 'cpu' || units.transactions === undefined) return ''
  const { samples } = contestants.find(({ name }) => name === contestant)!
  return ` (${compact(spread(samples.map(({ transactions }) => transactions!)).median)} tx)`
}

/** Every row in which another product has the better median. */
export function peersAheadList(results: readonly PartResult[]): string {
  const compared = Object.entries(comparisons).flatMap(([name, rows]) =>
    measuredRows(rows, results).map((one) => ({ one, suffix: name === 'far' ? ', 20 ms away' : '' })),
  )
  const others = topicRows(Object.values(topics).flat(), results).map((one) => ({ one, suffix: '' }))
  const lines = [...compared, ...others].flatMap(({ one, suffix }, n) => {
    const ahead = peersAhead(one).map((name) => (n < compared.length ? name : nameOf(name)))
    return ahead.length === 0 ? [] : [`- ${one.what}${suffix} (${one.unit}): **${ahead.join(', ')}**`]
  })
  return lines.join('\n')
}

function topicRows(parts: readonly string[], results: readonly PartResult[]): Measured[] {
  const compared = Object.values(comparisons).flat()
  const rows = [...goalRows, ...furtherRows].filter(
    (one) => !compared.some((other) => other.case === one.case && other.metric === one.metric),
  )
  const measured = measuredRows(rows, results)
  return parts.flatMap((part) => measured.filter(({ result }) => result.part === part))
}

/** Outside the comparisons, BullMQ runs on Redis. */
function nameOf(contestant: string): string {
  const name = contestant.replace(/^[^,]+/, (product) => peerOf(product) ?? product)
  return name === 'BullMQ' ? 'BullMQ on Redis' : name
}

/** @param best names the best of several peers */
function ratioText({ verdicts }: Measured, best: string): string {
  const ratios = verdicts.flatMap(({ goal: { against }, value }) =>
    against === null ? [] : `${valueText({ value })} × ${against.length > 1 ? best : nameOf(against[0]!)}`,
  )
  return [...new Set(ratios)].join('; ')
}

function linkTo(part: string): string {
  return `[${part}](parts/${part}.ts)`
}
