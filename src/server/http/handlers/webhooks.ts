import type { ProblemFilter } from '../../../base/api/overview.ts'
import type { webhookRoutes } from '../../../base/api/routes/webhooks.ts'
import type { WebhookChange, WebhookInput } from '../../../base/api/webhook.ts'
import { tenantField } from '../../../base/errors/tenant-or-all.ts'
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
import type { Handlers } from '../resource.ts'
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
  const { db, ports, sealer, targetPolicy: policy, formats } = options
  const rules = { sealer, policy, formats }
  const changed = (info: WebhookInfo): void => notifyHost(ports, options.onWebhookChange, info)
  return {
    async 'POST /v1/webhooks'(c) {
      const view = viewOf(c)
      const input = ownWebhook(view, (await readJsonObject(c.req.raw, maxBodyBytes)) as WebhookInput)
      if (view.types !== null) input.types = typesUnderLink(view.types, input.types ?? null, [])
      const keyedDb = dbOf(c, db)
      if (view.tenant !== null && view.isPortal && !requestOf(keyedDb)?.first)
        input.headerPrefix = await usualHeaderPrefix(db, input.stream, view.tenant)
      const most = view.tenant === null ? undefined : maxOfCustomer
      const created = await createWebhook(keyedDb, input, rules, {
        most,
        by: actorWithUser(c),
        linkTypes: view.types,
      })
      changed({ id: created.id, change: 'created' })
      return c.json(shownWebhook(view, created), 201)
    },
    async 'POST /v1/webhooks/import'(c) {
      const view = viewOf(c)
      const body = toObject((await readBody(c.req.raw, { maxBytes: dataBodyBytes })).text)
      const results = await importWebhooks(db, body as never, rules, {
        most: view.tenant === null ? undefined : maxOfCustomer,
        by: actorWithUser(c),
        own: (input) => ownWebhook(view, input),
        shown: (error) => shownError(c.caller.grant, error),
      })
      for (const { result, id } of results) if (result === 'created') changed({ id: id!, change: 'created' })
      return c.json({ results })
    },
    /**
     * `?limit=` 1 to 100 (default 20), `?cursor=` the `next` of the previous page, `?stream=` and `?tenant=` only
     * theirs, `?agents=` only those of agents, `?failing=` only those that fail.
     */
    async 'GET /v1/webhooks'(c, query) {
      const view = viewOf(c)
      const range = {
        limit: integer(query, 'limit'),
        cursor: single(query, 'cursor'),
        stream: ownStream(view, single(query, 'stream')),
        ...tenantField(single(query, 'tenant')),
        agents: boolean(query, 'agents'),
        failing: boolean(query, 'failing'),
        problem: single(query, 'problem') as ProblemFilter | undefined,
      }
      const page = await listWebhooks(db, range, ownStreams(view))
      const quota = view.isPortal && {
        quota: await readQuota(db, view.stream!, view.tenant!, maxOfCustomer),
      }
      return c.json({
        ...page,
        webhooks: page.webhooks.map((webhook) => shownWebhook(view, webhook)),
        ...quota,
      })
    },
    async 'GET /v1/webhooks/:id'(c, query) {
      const webhook = await getWebhook(db, c.req.param('id'), { countTo: integer(query, 'countTo') })
      return c.json(shownWebhook(viewOf(c), await withPublicKey(db, webhook, () => sealer)))
    },
    async 'PATCH /v1/webhooks/:id'(c) {
      const change = (await readJsonObject(c.req.raw, maxBodyBytes)) as WebhookChange
      const [id, view] = [c.req.param('id'), viewOf(c)]
      assertOwnFields(view, change)
      if (view.types !== null && change.types !== undefined)
        change.types = typesUnderLink(view.types, change.types, (await getWebhook(db, id)).types)
      const changing = { by: actorWithUser(c), linkTypes: view.types }
      const updated = await updateWebhook(db, id, change, { sealer, policy }, changing)
      changed({ id: updated.id, change: 'updated' })
      return c.json(shownWebhook(view, updated))
    },
    async 'DELETE /v1/webhooks/:id'(c) {
      const id = c.req.param('id')
      await deleteWebhook(db, id, { clock: ports.clock, by: actorWithUser(c) })
      changed({ id, change: 'deleted' })
      return c.body(null, 204)
    },
  }
}
