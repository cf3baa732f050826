import type { Hono } from 'hono'
import { testReceiverRoutes } from '../../../base/api/routes/receiver.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { gateOf } from '../admit.ts'
import { readBody } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { integer } from '../query.ts'
import { resource, type Handlers } from '../resource.ts'
import { maxWaitSeconds } from './read.ts'

/** A delivery that was received. */
interface Received {
  /** Counts up from 1. */
  number: number
  /** ISO 8601, UTC. */
  at: string
  headers: Record<string, string>
  body: string
}

/** Only the newest deliveries are kept, in memory, because they are just for display. */
const maxKept = 100
const maxBodyBytes = 1_200_000

/**
 * An endpoint for first steps, for the app's option `receiverRoutes`: `POST /receiver` accepts any webhook, and
 * `GET /v1/receiver?after=&wait=` shows them. Don't use it on a server that others can reach.
 */
export function receiverRoutes(app: Hono, options: AppOptions): void {
  const { clock } = options.ports
  const received: Received[] = []
  let arrival = new AbortController()
  let last = 0
  const handlers: Handlers<typeof testReceiverRoutes> = {
    async 'POST /receiver'(c) {
      const { text: body } = await readBody(c.req.raw, { maxBytes: maxBodyBytes })
      const headers = Object.fromEntries(c.req.raw.headers)
      received.push({ number: ++last, at: clock.date().toISOString(), headers, body })
      if (received.length > maxKept) received.shift()
      arrival.abort()
      arrival = new AbortController()
      return c.body(null, 204)
    },
    'GET /v1/receiver': async (c, query) => {
      const after = integer(query, 'after') ?? 0
      const seconds = integer(query, 'wait') ?? 0
      if (seconds < 0 || seconds > maxWaitSeconds)
        throw invalidInput('wait', `must be 0 to ${maxWaitSeconds} seconds`)
      if (last <= after && seconds > 0)
        await sleep(clock, seconds * 1000, AbortSignal.any([arrival.signal, c.req.raw.signal]))
      return c.json({ received: received.filter(({ number }) => number > after), last })
    },
  }
  resource(app, testReceiverRoutes, handlers, { ...options, gate: gateOf(app, options) })
}
