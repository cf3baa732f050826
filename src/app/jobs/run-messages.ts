import { Serialized, withSerializedData } from '../../base/json/json-text-of.ts'
import { parseData } from '../../base/json/parse-data.ts'
import type { ServedJob } from '../../server/http/context.ts'
import { withJobDefaults } from '../../work/queues/send-arguments.ts'
import { assertOneAttempt } from '../../work/steps/at-most-once.ts'
import { encodeMessages, type MessageOf } from '../../work/queues/queue-handle.ts'
import { withAlertMark } from './alert-mark.ts'
import { checkWritten, rejectedData } from './check-data.ts'
import { onlyOnEvents, type Declared, type DeclaredJob } from '../lifecycle/declared.ts'
import { assertSignalValue } from './job-signals.ts'
import type { RunOptions } from './job-types.ts'

export type NewRun = RunOptions & { data: unknown }

/** @param at the prefix for names in errors */
export async function messageOf(
  { declaration, input, needsEvent, assertKeys }: DeclaredJob,
  run: NewRun,
  at: string,
): Promise<MessageOf<unknown>> {
  if (needsEvent) throw onlyOnEvents(declaration.name)
  const message = withAlertMark(withJobDefaults(declaration, run))
  if (declaration.atMostOnce) assertOneAttempt(message.maxAttempts, `${at}maxAttempts`)
  const { key, dedupeKey, tenant } = run
  const written =
    input === undefined
      ? withSerializedData(Object.assign(message, { data: run.data ?? null }))
      : await checkWritten(input, message, (mistake) => rejectedData(declaration.name, mistake, at))
  const { data } = written
  // the write reports any other data
  if (data instanceof Serialized) assertKeys?.({ key, dedupeKey, tenant }, () => parseData(data.text), at)
  return written
}

/** Lets the HTTP API of an app start runs as `send` does. */
export function servedJob(
  { jobs }: Declared,
  name: string,
  router: ServedJob['router'],
): ServedJob | undefined {
  const job = jobs.get(name)
  if (job?.consumer !== undefined) return undefined
  return (
    job && {
      router,
      input: job.needsEvent ? 'event' : job.input === undefined ? 'any' : 'schema',
      checkSignal: (signal, valueText) => assertSignalValue(job.signals, signal, valueText),
      message: async (run) => encodeMessages([await messageOf(job, run, '')])[0]!,
    }
  )
}
