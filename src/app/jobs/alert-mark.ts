// What a run for an event of Millrace itself sends or publishes gets a header, so that its failure causes no alert (J10).
import type { LocalJob } from '../../work/jobs/local-job.ts'
import { isObject } from '../../base/json/is-object.ts'
import { createAsyncContext, type AsyncContext } from '../../base/ports/async-context.ts'
import { alertHeader, streamHeader } from '../../work/queues/run-headers.ts'
import type { WithData } from './check-data.ts'

/** Most apps never have such a run. */
let context: AsyncContext<true> | undefined

/** Lets {@link withAlertMark} recognize such a run. The test is that of `is_from_alert.sql`. */
export function markingAlerts(handler: LocalJob['handler']): LocalJob['handler'] {
  return (message, host) => {
    const { headers } = message
    const isFromAlert =
      headers?.[alertHeader] !== undefined || headers?.[streamHeader]?.startsWith('millrace.')
    if (!isFromAlert) return handler(message, host)
    return (context ??= createAsyncContext<true>()).run(true, async () => handler(message, host))
  }
}

/** Adds the header to an event or a message, if the caller is such a run. */
export function withAlertMark<Item extends Pick<WithData, 'headers'>>(item: Item): Item {
  // the write reports what isn't an object
  if (context?.get() === undefined || !isObject(item) || !isObject(item.headers ?? {})) return item
  return { ...item, headers: { ...item.headers, [alertHeader]: '1' } }
}
