import {
  deliveryRetryBody,
  nothing,
  resumeBody,
  rotationBody,
  seekBody,
  signBody,
  testBody,
  webhookRedriveBody,
} from '../../../base/api/bodies.ts'
import type { Described, Schema } from '../../../base/api/json-schema.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { webhookActionRoutes } from '../../../base/api/routes/webhook-actions.ts'
import type { SeekTarget } from '../../../base/api/webhook.ts'
import { afterWrite } from '../../../postgres/db/may-have-committed.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { challengeWebhook } from '../../../webhooks/registry/challenge-webhook.ts'
import { estimateResend } from '../../../webhooks/registry/estimate-resend.ts'
import { getWebhook } from '../../../webhooks/registry/get-webhook.ts'
import { giveUpDelivery } from '../../../webhooks/registry/give-up.ts'
import { recoverWebhook } from '../../../webhooks/registry/recover.ts'
import {
  redriveStep,
  redriveWebhook,
  retryDelivery,
  retryWebhook,
} from '../../../webhooks/registry/redrive.ts'
import { rotateSecret } from '../../../webhooks/registry/rotate-secret.ts'
import { seekWebhook } from '../../../webhooks/registry/seek-webhook.ts'
import { pauseWebhook, resumeWebhook } from '../../../webhooks/registry/set-state.ts'
import { signRequest } from '../../../webhooks/registry/sign-request.ts'
import { stopResend } from '../../../webhooks/registry/stop-resend.ts'
import { testWebhook, type ProbeParts } from '../../../webhooks/registry/test-webhook.ts'
import { readOptionalObject } from '../body.ts'
import { notifyHost, type AppOptions } from '../context.ts'
import { assertMaySeek } from '../portal-types.ts'
import { integerOf } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handler, Handlers } from '../resource.ts'
import { shownFormatError, shownWebhook, viewOf, type View } from '../tenant-view.ts'
import { timeOf } from '../time-of.ts'
import { actorWithUser } from '../actor.ts'
import type { Actor } from '../../../base/api/history.ts'

export function webhookActionHandlers(options: AppOptions): Handlers<typeof webhookActionRoutes> {
  const { db, ports, sealer, delivery } = options
  const { clock } = ports
  return {
    'POST /v1/webhooks/:id/pause': act(options, nothing, async (id, _, { view, by }) =>
      shownWebhook(view, await pauseWebhook(db, id, { clock, by })),
    ),
    'POST /v1/webhooks/:id/resume': act(options, resumeBody, async (id, body, { view, by }) =>
      shownWebhook(view, await resumeWebhook(db, id, { ...body, by }, ports.log)),
    ),
    'POST /v1/webhooks/:id/test': act(options, testBody, async (id, { type }, { signal, view }) =>
      shownFormatError(
        view,
        await testWebhook(db, id, { ...probeParts(options, signal), shownTypes: view.types }, type),
      ),
    ),
    'POST /v1/webhooks/:id/challenge': act(options, nothing, (id, _, { signal }) =>
      challengeWebhook(db, id, { ...probeParts(options, signal), sealer }),
    ),
    async 'POST /v1/webhooks/:id/sign'(c) {
      const view = viewOf(c)
      const { offset, type } = parseBody(signBody, await readOptionalObject(c.req.raw))
      if ((offset === undefined) === (type === undefined))
        throw invalidInput('offset', 'or type is required, not both')
      const subject = type === undefined ? { offset: view.offsets.find(offset!) } : { type }
      const parts = { delivery, ports, sealer, signal: c.req.raw.signal, shownTypes: view.types }
      return c.json(await signRequest(db, c.req.param('id'), subject, parts, view))
    },
    'POST /v1/webhooks/:id/rotate-secret': act(options, rotationBody, async (id, rotation, request) => {
      const rotated = await rotateSecret(request.db, id, rotation, {
        sealer,
        clock,
        log: ports.log,
        by: request.by,
      })
      if (request.view.tenant !== null) delete rotated.warning
      // a customer only verifies, so a private key stays out of its browser
      return request.view.isPortal ? { ...rotated, secret: rotated.publicKey ?? rotated.secret } : rotated
    }),
    'POST /v1/webhooks/:id/seek': act(options, seekBody, async (id, body, { view, by }) => {
      if (view.types !== null) assertMaySeek(view.types, (await getWebhook(db, id)).types)
      if (body.dryRun) {
        const { offset, retrying, blocked } = shownWebhook(view, await getWebhook(db, id))
        return {
          offset,
          waiting: retrying + blocked,
          estimate: await estimateResend(db, id, targetOf(body, view)),
        }
      }
      const { offset, waiting } = await seekWebhook(db, id, targetOf(body, view), { by })
      if (view.tenant === null) return { offset, waiting }
      // a customer must not see the offsets of others, so return the last of its own before that place
      return { offset: shownWebhook(view, await afterWrite(getWebhook(db, id))).offset, waiting }
    }),
    'POST /v1/webhooks/:id/stop-resend': act(options, nothing, async (id, _, { view, by }) =>
      shownWebhook(view, await stopResend(db, id, { by })),
    ),
    'POST /v1/webhooks/:id/recover': act(options, nothing, (id, _, { view, by }) =>
      recoverWebhook(db, id, { by }, view),
    ),
    'POST /v1/webhooks/:id/redrive': act(options, webhookRedriveBody, async (id, body, { view }) => {
      const { since, until, limit } = body
      const range = {
        since: since === undefined ? undefined : timeOf('since', since),
        until: until === undefined ? undefined : timeOf('until', until),
      }
      if (limit !== undefined) return redriveStep(db, id, { ...range, limit }, view)
      return { redriven: await redriveWebhook(db, id, range, view) }
    }),
    'POST /v1/webhooks/:id/retry': act(options, nothing, async (id, _, { view }) => ({
      retried: await retryWebhook(db, id, {}, view),
    })),
    'POST /v1/webhooks/:id/deliveries/:offset/retry': actOnDelivery(
      options,
      async (id, offset, view, request) => {
        await retryDelivery(
          db,
          id,
          offset,
          parseBody(deliveryRetryBody, await readOptionalObject(request)),
          view,
        )
      },
    ),
    'POST /v1/webhooks/:id/deliveries/:offset/give-up': actOnDelivery(options, (id, offset, view) =>
      giveUpDelivery(db, id, offset, { clock }, view),
    ),
  }
}

type Action<Body> = (
  id: string,
  body: Body,
  request: { signal: AbortSignal; view: View; db: Db; by: Actor },
) => Promise<object>

/** A request without a body counts as `{}`. */
function act<Body>(options: AppOptions, schema: Schema<Body>, run: Action<Body>): Handler<string> {
  return async (c) => {
    const id = c.req.param('id') ?? ''
    const body = parseBody(schema, await readOptionalObject(c.req.raw))
    const answer = await run(id, body, {
      signal: c.req.raw.signal,
      view: viewOf(c),
      db: dbOf(c, options.db),
      by: actorWithUser(c),
    })
    notifyHost(options.ports, options.onWebhookChange, { id, change: 'revived' })
    return c.json(answer)
  }
}

function probeParts({ delivery, ports }: AppOptions, signal: AbortSignal): ProbeParts {
  if (delivery === undefined)
    throw new MillraceError(
      'CONFLICT',
      'this server does not deliver webhooks, so it cannot send a test: use one that does, such as `millrace serve --deliver`',
    )
  return { delivery, ports, signal }
}

function targetOf(body: Described<typeof seekBody>, view: View): SeekTarget {
  const { offset, time, skipRetries, direction } = body
  if (offset !== undefined && time === undefined)
    return { offset: view.offsets.find(offset), skipRetries, direction }
  // a customer who resends the last hour in the portal must not lose an older backlog
  const usual = view.isPortal && skipRetries === false ? 'back' : undefined
  if (time !== undefined && offset === undefined)
    return { time: timeOf('time', time), skipRetries, direction: direction ?? usual }
  throw invalidInput('offset', 'or time is required, not both')
}

function actOnDelivery(
  options: AppOptions,
  run: (id: string, offset: number, view: View, request: Request) => Promise<void>,
): Handler<string> {
  return async (c) => {
    const [id, view] = [c.req.param('id') ?? '', viewOf(c)]
    await run(id, view.offsets.find(integerOf(c.req.param('offset') ?? '', 'offset', 0)), view, c.req.raw)
    notifyHost(options.ports, options.onWebhookChange, { id, change: 'revived' })
    return c.body(null, 204)
  }
}
