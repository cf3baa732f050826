import { sql } from 'drizzle-orm'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { runFacts } from '../queues/log-facts.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { failureHeaders, undecidedHeader } from '../queues/run-headers.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import { chooseOptions, chooseTimeoutMs, type CallParts } from './choose.ts'
import { eventOf, type OfferedEvent } from './event-of.ts'
import type { JobContext, JobHandler, LocalJob } from './local-job.ts'
import { parseData } from '../../base/json/parse-data.ts'

/**
 * Makes a job's handler wait until a run has its options. A run lacks them if `runOptions` has failed and somebody has
 * retried it, or if its event couldn't be read (J6). This also applies to a job that no longer has that function.
 */
export function decidingFirst(
  job: LocalJob & { handler: JobHandler },
  ports: CallParts['ports'],
): JobHandler {
  const handler: JobHandler = job.handler
  return (message, context) => {
    const { headers } = message
    const isUndecided = headers?.[undecidedHeader] !== undefined && headers[failureHeaders.id] === undefined
    const event = isUndecided ? eventOf(message) : undefined
    if (event === undefined) return handler(message, context)
    return decide(job, { ...event, data: parseData(message.dataText) }, message, context, ports)
  }
}

async function decide(
  job: LocalJob,
  event: OfferedEvent,
  message: ClaimedMessage,
  context: JobContext,
  ports: CallParts['ports'],
): Promise<Outcome> {
  const { db, onWork } = context
  let reporting: Promise<void> | undefined
  const onFailure = (error: unknown): void =>
    void (reporting = job.reportFailure?.(message, error, true, context))
  const choice = await chooseOptions(job, event, {
    ports,
    timeoutMs: chooseTimeoutMs,
    onFailure,
    facts: runFacts(message),
  })
  await reporting
  if (choice?.error !== undefined) return { outcome: 'fail', reason: choice.error }
  if (choice?.unreadable !== undefined) {
    const left = await job.leaveToNewer?.(db, message, choice.unreadable)
    if (left === undefined) throw new Error(choice.unreadable)
    return left
  }
  const { id, lease } = message
  const json = choice && JSON.stringify(choice)
  await runQuery(
    db,
    sql`select ${qualified(db, 'decide_run')}(${id}::bigint, ${lease}::uuid, ${json}::text::jsonb)::text`,
  ).finally(onWork)
  // that may have cancelled it, or found it cancelled
  return { outcome: 'lost' }
}
