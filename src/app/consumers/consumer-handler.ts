import type { StoredEvent } from '../../events/streams/event.ts'
import { createConsumerHandler } from '../../work/consumers/run-consumer.ts'
import type { JobHandler } from '../../work/jobs/local-job.ts'
import type { Around } from '../../work/steps/around.ts'
import type { LeaveToNewer } from '../../work/steps/job-code.ts'
import { isCheckedText } from '../jobs/check-data.ts'
import { readEvent } from '../jobs/job-handler.ts'
import type { RunEvent, Variables } from '../jobs/job-types.ts'
import type { Declared, DeclaredJob } from '../lifecycle/declared.ts'
import type { Opened } from '../lifecycle/platform.ts'
import { parseData } from '../../base/json/parse-data.ts'

/** Like `handlerOf`, for the job of a consumer. Its events are checked like those of a job. */
export function consumerHandlerOf(
  { declaration, run, consumer }: DeclaredJob,
  declared: Declared,
  opened: Opened,
  around: Around | undefined,
  leaveToNewer: LeaveToNewer,
): JobHandler {
  const { store, ports } = opened
  const env = opened.env as Variables
  const { name: job } = declaration
  const { stream } = declaration.on![0]!
  const { reset, ...settings } = consumer!
  async function read(stored: readonly StoredEvent[]): Promise<RunEvent[]> {
    const types = declared.streams.get(stream)?.events
    const events: RunEvent[] = []
    for (const { offset, type, key, tenant, publishedAt, headers, dataText } of stored) {
      const data = parseData(dataText)
      const found = { stream, offset, type, key, tenant, publishedAt, headers, data }
      // most events need no more, and the whole check would take as long as reading them
      const isReady = types?.has(type) === true && isCheckedText(dataText, headers)
      const event = isReady ? found : await readEvent(declared, found)
      if ('refused' in event) throw new Error(event.refused)
      events.push(event)
    }
    return events
  }
  return createConsumerHandler({
    ...{ ...settings, ...declaration.consumer!, job, around, leaveToNewer },
    code: { name: job, ports, pool: store.db.pool, transaction: (work) => store.transaction(work) },
    async prepare(stored, isReplay) {
      const events = await read(stored)
      return (tx, signal) => run({ events, tx, env, signal, isReplay } as never)
    },
    reset: (tx, signal) => reset!({ tx: tx as never, env, signal }),
  })
}
