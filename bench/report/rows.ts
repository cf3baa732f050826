import { goals, type Goal } from '../harness/goals.ts'
import { judge, type Verdict } from '../harness/judge.ts'
import type { CaseResult, PartResult } from '../harness/results.ts'
import { spread, type Spread } from '../harness/stats.ts'

/** One figure of Millrace in bench/README.md. */
export type Row = Pick<Goal, 'what' | 'case' | 'metric'> & { higherIsBetter: boolean }

/** A row, with what was measured. */
export interface Measured extends Row {
  result: PartResult
  unit: string
  own: Spread
  /** The medians of the other contestants. */
  others: { name: string; median: number }[]
  verdicts: Verdict[]
}

const peers: Record<string, string> = {
  'pg-boss': 'pg-boss',
  'graphile-worker': 'graphile-worker',
  bullmq: 'BullMQ',
  emmett: 'Emmett',
  DBOS: 'DBOS',
  OpenWorkflow: 'OpenWorkflow',
}

/** The product behind a contestant such as `pg-boss, notify`. Undefined for a baseline. */
export function peerOf(contestant: string): string | undefined {
  return peers[contestant.split(',')[0]!]
}

export function row(what: string, inCase: string, metric = 'rate'): Row {
  return { what, case: inCase, metric, higherIsBetter: metric === 'rate' || metric === 'perCpu' }
}

/** One row for each figure that has a goal. */
export const goalRows: readonly Row[] = goals
  .filter((goal) => goalsOf(goal)[0] === goal)
  .map((goal) => ({ ...row(goal.what, goal.case, goal.metric), higherIsBetter: 'atLeast' in goal.bound }))

function goalsOf(wanted: Pick<Goal, 'case' | 'metric'>): Goal[] {
  return goals.filter((goal) => goal.case === wanted.case && goal.metric === wanted.metric)
}

/** Leaves out the rows of which no run is kept. */
export function measuredRows(rows: readonly Row[], results: readonly PartResult[]): Measured[] {
  return rows.flatMap((one) => {
    const result = results.find(({ cases }) => cases.some(({ id }) => id === one.case))
    if (result === undefined) return []
    const found = result.cases.find(({ id }) => id === one.case)!
    const [own, ...rest] = figuresOf(found, one.metric)
    if (own === undefined) return []
    const verdicts = goalsOf(one).flatMap((goal) => judge(goal, [result]) ?? [])
    const others = rest.map(({ name, figure }) => ({ name, median: figure.median }))
    return [{ ...one, result, unit: found.units[one.metric]!, own: own.figure, others, verdicts }]
  })
}

function figuresOf({ contestants }: CaseResult, metric: string): { name: string; figure: Spread }[] {
  return contestants
    .filter(({ samples }) => samples[0]?.[metric] !== undefined)
    .map(({ name, samples }) => ({ name, figure: spread(samples.map((sample) => sample[metric]!)) }))
}

/** The products whose median is better than Millrace's. */
export function peersAhead({ own, others, higherIsBetter }: Measured): string[] {
  const ahead = others.filter(({ median }) => (higherIsBetter ? median > own.median : median < own.median))
  return [...new Set(ahead.flatMap(({ name }) => peerOf(name) ?? []))]
}
