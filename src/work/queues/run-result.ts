import { numbersLiteral } from '../../postgres/db/array-literal.ts'
import type { Value } from '../../postgres/db/fixed-statement.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import type { Escape } from '../../postgres/db/with-escapes.ts'

/** How a run has succeeded. */
export interface RunResult {
  /** JSON; null: undefined. */
  text: string | null
  durationMs: number
}

/** For each message of a statement: what it has, if it is a run. */
export type OfRuns<Item> = readonly (Item | undefined)[]

/** Whether a worker should have it saved before it starts another run in its place. */
export function isLarge(result: RunResult | undefined): boolean {
  return (result?.text?.length ?? 0) > 32 * 1024
}

/** The values for {@link resultParameters}; undefined if there are no results. */
export function resultValues(results: OfRuns<RunResult> | undefined): Value[] | undefined {
  if (!results?.some(Boolean)) return undefined
  return [
    jsonList(results.map((each) => each?.text ?? null)),
    numbersLiteral(results.map((each) => Math.round(each?.durationMs ?? 0))),
  ]
}

/** The results and durations that `ack_runs` takes. @param first the number of the first parameter */
export function resultParameters(first: number): string {
  return `${splitJsonList(`$${first}`)}, $${first + 1}::text::bigint[]`
}

/** The value for {@link passCauses}; undefined if there are no causes. */
export function causeValues(causes: OfRuns<string> | undefined, escape: Escape): Value[] | undefined {
  return causes?.some(Boolean) ? [escape.json(jsonList(causes.map((cause) => cause ?? null)))] : undefined
}

/** A column for a statement whose `from` has ended the runs in `$2`. @param parameter the number of that of the causes */
export function passCauses(named: (name: string) => string, parameter: number): string {
  return `${named('pass_run_causes')}($2::text::bigint[], ${splitJsonList(`$${parameter}`)}) as passed`
}
