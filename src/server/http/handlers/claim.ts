import { claimBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import { attachToPolls, type Waker } from '../../../base/ports/waker.ts'
import { attachToQueues, claimOrWait } from '../../../work/queues/claim-or-wait.ts'
import { returnMessages } from '../../../work/queues/settle-messages.ts'
import { createSharedClaims } from '../../../work/queues/shared-calls.ts'
import { readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { inPlace } from '../places.ts'
import type { Handler } from '../resource.ts'
import { jsonText, withData } from '../verbatim.ts'

/**
 * `POST /v1/queues/{queue}/claim`. With `waitMs`, it waits for messages instead of returning none, but not when the
 * host shuts down. If the client has disconnected, its messages are given back.
 */
export function claim(options: AppOptions): Handler<'POST /v1/queues/:queue/claim'> {
  const { db, ports, shutdown } = options
  const attach = attachToQueue(options)
  const claimShared = createSharedClaims(db)
  return async (c) => {
    const chosen = parseBody(claimBody, await readOptionalObject(c.req.raw))
    const queue = c.req.param('queue')
    const { messages, nextDueMs } = await inPlace(c, chosen.waitMs, (signal) =>
      claimOrWait(
        (claiming) => claimShared(queue, claiming),
        queue,
        { ...chosen, signal: shutdown === undefined ? signal : AbortSignal.any([signal, shutdown]) },
        { clock: ports.clock, attach },
      ),
    )
    if (c.req.raw.signal.aborted) await returnMessages(db, queue, messages)
    return jsonText(c, `{"messages":[${messages.map(withData).join(',')}],"nextDueMs":${nextDueMs}}`)
  }
}

function attachToQueue({ db, ports, attach }: AppOptions): (queue: string) => Promise<Waker> {
  const poll = (): Waker => attachToPolls(ports)('all')
  // claiming requires the scope `read`, and creating a queue requires `publish`
  return attach === undefined ? async () => poll() : attachToQueues(db, attach, poll)
}
