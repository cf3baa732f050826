import type { ProblemFilter } from '../../../base/api/overview.ts'
import type { webhookRoutes } from '../../../base/api/routes/webhooks.ts'
import type { WebhookChange, WebhookInput } from '../../../base/api/webhook.ts'
import { requestOf } from '../../../postgres/db/run-once.ts'
import { maxFilterBytes } from '../../../events/streams/event-filter.ts'
import { createWebhook } from '../../../webhooks/registry/create-webhook.ts'
import { deleteWebhook } from '../../../webhooks/registry/delete-webhook.ts'
import { getWebhook } from '../../../webhooks/registry/get-webhook.ts'
import { importWebhooks } from '../../../webhooks/registry/import-webhooks.ts'
import { listWebhooks } from '../../../webhooks/registry/list-webhooks.ts'
import { withPublicKey } from '../../../webhooks/registry/public-key.ts'
import { readQuota } from '../../../webhooks/registry/quota.ts'
import { updateWebhook } from '../../../webhooks/registry/update-webhook.ts'
import { usualHeaderPrefix } from '../../../webhooks/registry/usual-header-prefix.ts'
import { dataBodyBytes, readBody, readJsonObject, smallBodyBytes, toObject } from '../body.ts'
import { notifyHost, type AppOptions, type WebhookInfo } from '../context.ts'
import { typesUnderLink } from '../portal-types.ts'
import { boolean, single, integer } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handler, Handlers } from '../resource.ts'
import {
  assertOwnFields,
  ownStream,
  ownStreams,
  ownWebhook,
  shownError,
  shownWebhook,
  viewOf,
} from '../tenant-view.ts'
import { actorWithUser } from '../actor.ts'

/** On one stream, for a tenant without `maxWebhooks`. Each webhook costs a request for every event, and the customer chooses the URL. */
const maxOfCustomer = 500
const maxBodyBytes = smallBodyBytes + maxFilterBytes

export function webhookHandlers(options: AppOptions): Handlers<typeof webhookRoutes> {
  return {
    'POST /v1/webhooks': create(options),
    'POST /v1/webhooks/import': importMany(options),
    'GET /v1/webhooks': list(options),
    'GET /v1/webhooks/:id': read(options),
    'PATCH /v1/webhooks/:id': update(options),
    'DELETE /v1/webhooks/:id': remove(options),
  }
}

function create(options: AppOptions): Handler<'POST /v1/webhooks'> {
  const rules = { sealer: options.sealer, policy: options.targetPolicy, formats: options.formats }
  return async (c) => {
    const view = viewOf(c)
    const input = ownWebhook(view, (await readJsonObject(c.req.raw, maxBodyBytes)) as WebhookInput)
    if (view.types !== null) input.types = typesUnderLink(view.types, input.types ?? null, [])
    const db = dbOf(c, options.db)
    if (view.tenant !== null && view.isPortal && !requestOf(db)?.first)
      input.headerPrefix = await usualHeaderPrefix(options.db, input.stream, view.tenant)
    const most = view.tenant === null ? undefined : maxOfCustomer
    const created = await createWebhook(db, input, rules, {
      most,
      by: actorWithUser(c),
      linkTypes: view.types,
    })
    changed(options, { id: created.id, change: 'created' })
    return c.json(shownWebhook(view, created), 201)
  }
}

function importMany(options: AppOptions): Handler<'POST /v1/webhooks/import'> {
  const rules = { sealer: options.sealer, policy: options.targetPolicy, formats: options.formats }
  return async (c) => {
    const view = viewOf(c)
    const body = toObject((await readBody(c.req.raw, { maxBytes: dataBodyBytes })).text)
    const results = await importWebhooks(options.db, body as never, rules, {
      most: view.tenant === null ? undefined : maxOfCustomer,
      by: actorWithUser(c),
      own: (input) => ownWebhook(view, input),
      shown: (error) => shownError(c.caller.grant, error),
    })
    for (const { result, id } of results)
      if (result === 'created') changed(options, { id: id!, change: 'created' })
    return c.json({ results })
  }
}

/**
 * `?limit=` 1 to 100 (default 20), `?cursor=` the `next` of the previous page, `?stream=` and `?tenant=` only
 * theirs, `?agents=` only those of agents, `?failing=` only those that fail.
 */
function list(options: AppOptions): Handler<'GET /v1/webhooks'> {
  return async (c, query) => {
    const limit = integer(query, 'limit')
    const cursor = single(query, 'cursor')
    const view = viewOf(c)
    const stream = ownStream(view, single(query, 'stream'))
    const tenant = single(query, 'tenant')
    const page = await listWebhooks(
      options.db,
      {
        ...(limit === undefined ? {} : { limit }),
        ...(cursor === undefined ? {} : { cursor }),
        ...(stream === undefined ? {} : { stream }),
        ...(tenant === undefined ? {} : { tenant }),
        agents: boolean(query, 'agents'),
        failing: boolean(query, 'failing'),
        problem: single(query, 'problem') as ProblemFilter | undefined,
      },
      ownStreams(view),
    )
    const quota = view.isPortal && {
      quota: await readQuota(options.db, view.stream!, view.tenant!, maxOfCustomer),
    }
    return c.json({
      ...page,
      webhooks: page.webhooks.map((webhook) => shownWebhook(view, webhook)),
      ...quota,
    })
  }
}

function read(options: AppOptions): Handler<'GET /v1/webhooks/:id'> {
  return async (c, query) => {
    const webhook = await getWebhook(options.db, c.req.param('id'), { countTo: integer(query, 'countTo') })
    return c.json(shownWebhook(viewOf(c), await withPublicKey(options.db, webhook, () => options.sealer)))
  }
}

function update(options: AppOptions): Handler<'PATCH /v1/webhooks/:id'> {
  const rules = { sealer: options.sealer, policy: options.targetPolicy }
  return async (c) => {
    const change = (await readJsonObject(c.req.raw, maxBodyBytes)) as WebhookChange
    const [id, view] = [c.req.param('id'), viewOf(c)]
    assertOwnFields(view, change)
    if (view.types !== null && change.types !== undefined)
      change.types = typesUnderLink(view.types, change.types, (await getWebhook(options.db, id)).types)
    const updated = await updateWebhook(options.db, id, change, rules, {
      by: actorWithUser(c),
      linkTypes: view.types,
    })
    changed(options, { id: updated.id, change: 'updated' })
    return c.json(shownWebhook(view, updated))
  }
}

function remove(options: AppOptions): Handler<'DELETE /v1/webhooks/:id'> {
  return async (c) => {
    const id = c.req.param('id')
    await deleteWebhook(options.db, id, { clock: options.ports.clock, by: actorWithUser(c) })
    changed(options, { id, change: 'deleted' })
    return c.body(null, 204)
  }
}

function changed(options: AppOptions, info: WebhookInfo): void {
  notifyHost(options.ports, options.onWebhookChange, info)
}
