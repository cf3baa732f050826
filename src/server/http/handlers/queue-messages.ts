import { heldBody, retryBody, failBody } from '../../../base/api/bodies.ts'
import { list, type Schema } from '../../../base/api/json-schema.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { queueMessageRoutes } from '../../../base/api/routes/queue-messages.ts'
import { afterWrite } from '../../../postgres/db/may-have-committed.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { parseJson } from '../../../base/json/scan.ts'
import { arraySlices, objectSlices } from '../../../base/json/slices.ts'
import type { Held } from '../../../work/queues/message.ts'
import { cancelMessages } from '../../../work/queues/cancel-messages.ts'
import {
  getMessage,
  peekMessages,
  type WaitingMessage,
  type WaitingState,
} from '../../../work/queues/peek-messages.ts'
import { sendMessages } from '../../../work/queues/send-messages.ts'
import {
  ackMessages,
  extendMessages,
  failMessages,
  retryMessages,
  returnMessages,
  type SettleOptions,
} from '../../../work/queues/settle-messages.ts'
import { updateMessage } from '../../../work/queues/update-message.ts'
import { dataBodyBytes, readBody } from '../body.ts'
import { dbOf } from '../repeats.ts'
import { claim } from './claim.ts'
import type { AppOptions } from '../context.ts'
import { parseMessageChange, parseMessages } from '../message-body.ts'
import { integer, integerOf, single } from '../query.ts'
import type { Handler, Handlers, QueueChanged } from '../resource.ts'
import type { RouteContext } from '../route-context.ts'
import { jsonText, withData } from '../verbatim.ts'

export const defaultPeekState = 'ready'

type MessageContext = RouteContext<'/v1/queues/:queue/messages/:id'>

export function queueMessageHandlers(options: AppOptions): Handlers<typeof queueMessageRoutes> {
  const { db } = options
  return {
    async 'POST /v1/queues/:queue/messages'(c) {
      const { text } = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const { messages, single } = parseMessages(text)
      const sent = await sendMessages(dbOf(c, db), c.req.param('queue'), messages, {
        traceparent: c.req.header('traceparent'),
      })
      return c.json(single ? sent.messages[0] : { messages: sent.messages }, 201)
    },
    /** Shows messages that are waiting or being processed, without claiming them. */
    async 'GET /v1/queues/:queue/messages'(c, query) {
      const state = (single(query, 'state') ?? defaultPeekState) as WaitingState
      const found = await peekMessages(db, c.req.param('queue'), state, { limit: integer(query, 'limit') })
      return jsonText(c, `{"messages":[${found.map(withData).join(',')}]}`)
    },
    'GET /v1/queues/:queue/messages/:id': async (c) => jsonText(c, withData(await messageOf(db, c))),
    async 'PATCH /v1/queues/:queue/messages/:id'(c) {
      const { text } = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const wanted = parseMessageChange(text)
      if (!(await updateMessage(db, c.req.param('queue'), numberOf(c), wanted)))
        throw notWaiting(
          await messageOf(db, c),
          ', or is a run whose input is fixed by its steps, its source or its table',
        )
      return jsonText(c, withData(await afterWrite(messageOf(db, c))))
    },
    async 'DELETE /v1/queues/:queue/messages/:id'(c) {
      const [cancelled] = await cancelMessages(db, c.req.param('queue'), [numberOf(c)])
      if (cancelled !== true) throw notWaiting(await messageOf(db, c))
      return c.body(null, 204)
    },
    'POST /v1/queues/:queue/claim': claim(options),
    'POST /v1/queues/:queue/ack': settleEach(heldBody, async (...given) =>
      toHeld(await ackMessages(db, ...given)),
    ),
    'POST /v1/queues/:queue/return': settleEach(heldBody, async (...given) =>
      toHeld(await returnMessages(db, ...given)),
    ),
    'POST /v1/queues/:queue/retry': settleEach(retryBody, async (...given) => {
      const outcomes = await retryMessages(db, ...given)
      return outcomes.map((outcome) => ({ held: outcome !== 'lost', dead: outcome === 'dead' }))
    }),
    /** `?leaseMs=` is the time from now on. Default: the time of each message. */
    async 'POST /v1/queues/:queue/extend'(c, query) {
      const leaseMs = integer(query, 'leaseMs')
      const items = await readItems(c.req.raw, heldBody)
      const leases = await extendMessages(db, c.req.param('queue'), items, { leaseMs })
      return c.json({ results: results(items, toHeld(leases)) })
    },
    'POST /v1/queues/:queue/fail': settleEach(failBody, async (...given) =>
      toHeld(await failMessages(db, ...given)),
    ),
  }
}

/** @throws NOT_FOUND */
async function messageOf(db: Db, c: MessageContext): Promise<WaitingMessage> {
  const message = await getMessage(db, c.req.param('queue'), numberOf(c))
  if (message === undefined) throw new MillraceError('NOT_FOUND', 'there is no such message, or it is done')
  return message
}

function numberOf(c: MessageContext): number {
  return integerOf(c.req.param('id'), 'id', 0)
}

function notWaiting({ id }: WaitingMessage, orElse = ''): MillraceError {
  return new MillraceError('CONFLICT', `message ${id} is being processed${orElse}`)
}

/** Settles messages, and returns the result for each. */
type Settle<Item> = (queue: string, items: Item[], options: SettleOptions) => Promise<object[]>

function toHeld(leases: boolean[]): object[] {
  return leases.map((stillHeld) => ({ held: stillHeld }))
}

function settleEach<Item extends Held>(
  shape: Schema<Item>,
  run: Settle<Item>,
): Handler<string, QueueChanged> {
  return async (c) => {
    const items = await readItems(c.req.raw, shape)
    let hasTarget = false
    const outcomes = await run(c.req.param('queue') ?? '', items, { onTarget: () => (hasTarget = true) })
    return { response: c.json({ results: results(items, outcomes) }), hasTarget }
  }
}

function results(items: Held[], outcomes: object[]): object[] {
  return items.map(({ id }, index) => ({ id, ...outcomes[index] }))
}

/** Ten thousand leases take almost a megabyte, so these requests have the same limit as those with data. */
async function readItems<Item extends Held>(request: Request, shape: Schema<Item>): Promise<Item[]> {
  const { text } = await readBody(request, { maxBytes: dataBodyBytes })
  const value = parseJson(text, 'body')
  if (!Array.isArray(value)) throw invalidInput('body', 'must be a list of {id, lease}')
  const items = parseBody(list(shape), value)
  for (const [index, slice] of arraySlices(text).entries()) objectSlices(slice, `[${index}]`)
  return items
}
