// A run that is sent, called or scheduled has no event, and skips `runOptions`. Without the keys of the job's other runs,
// it would overtake them or repeat one (J6).
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { ChosenOptions } from '../../work/jobs/choose.ts'
import type { JobOptions, RunOptions, Variables } from './job-types.ts'

type Keys = Pick<RunOptions, 'key' | 'dedupeKey' | 'tenant'>

/**
 * @param dataOf returns the data as the handler would get it
 * @param at the prefix for names in errors
 * @throws INVALID_INPUT
 */
export type AssertKeys = (run: Keys, dataOf: () => unknown, at: string) => void

/** Undefined: the job's runs can lack no key. */
export function keysCheckOf(
  job: string,
  options: JobOptions,
  envOf: () => Variables,
): AssertKeys | undefined {
  const { on, runOptions, keyConcurrency, keyRateLimit, limit = [] } = options
  // without a setting, the runs of a key go one at a time
  const ordersKeys = keyConcurrency !== Infinity
  const limitsKeys =
    Boolean(keyRateLimit || (keyConcurrency && ordersKeys)) ||
    [limit].flat().some(({ options: of }) => of.keyConcurrency || of.keyRateLimit)
  if (on === undefined || (runOptions === undefined && !limitsKeys)) return undefined

  function missing(field: string, why: string): Error {
    return invalidInput(
      field,
      `is missing: the job "${job}" ${why}, but a run that is sent, called or scheduled only gets one from you. Pass it, or null for none`,
    )
  }
  return (run, dataOf, at) => {
    if (run.key === undefined && limitsKeys) throw missing(`${at}key`, 'has a limit for each key')
    const lacking = (['key', 'dedupeKey'] as const).filter(
      (name) => run[name] === undefined && (name !== 'key' || ordersKeys),
    )
    if (runOptions === undefined || lacking.length === 0) return
    const from = { data: dataOf(), tenant: run.tenant ?? null, env: envOf() }
    const chosen = withoutEvent(() => runOptions(from as never))
    const lost = lacking.find((name) => chosen === undefined || (chosen[name] ?? null) !== null)
    if (lost !== undefined)
      throw missing(at + lost, `${chosen ? 'chooses' : 'may choose'} one for each event in runOptions`)
  }
}

/** Undefined: it needs an event, or is asynchronous. A send can't wait, because its transaction may hold the only connection. */
function withoutEvent(choose: () => unknown): ChosenOptions | undefined {
  try {
    const chosen = Object(choose())
    if (typeof chosen.then !== 'function') return chosen
    Promise.resolve(chosen).catch(() => {})
  } catch {
    // the caller's error says what to pass instead
  }
  return undefined
}
