import type { WebhookDelivery } from '../../../base/api/delivery.ts'
import type { webhookLogRoutes } from '../../../base/api/routes/webhook-log.ts'
import { getWebhookFailure } from '../../../webhooks/registry/log/get-failure.ts'
import { convertCursor, listAttempts } from '../../../webhooks/registry/log/list-attempts.ts'
import { listDeliveries, getDelivery } from '../../../webhooks/registry/log/list-deliveries.ts'
import { listEventDeliveries } from '../../../webhooks/registry/log/list-event-deliveries.ts'
import type { AppOptions } from '../context.ts'
import { integer, integerOf, list, single } from '../query.ts'
import type { Handlers } from '../resource.ts'
import { shownFormatError, viewOf, type View } from '../tenant-view.ts'
import { timeOf } from '../time-of.ts'
import { jsonText, withData } from '../verbatim.ts'
import { getWebhookHistory } from '../../../webhooks/registry/log/get-history.ts'
import { actorForCustomer } from '../actor.ts'

export function webhookLogHandlers({ db }: AppOptions): Handlers<typeof webhookLogRoutes> {
  return {
    async 'GET /v1/streams/:stream/events/:offset/deliveries'(c, query) {
      const view = viewOf(c)
      const offset = view.offsets.find(integerOf(c.req.param('offset'), 'offset', 0))
      const page = await listEventDeliveries(db, c.req.param('stream'), offset, {
        cursor: single(query, 'cursor'),
        limit: integer(query, 'limit'),
        tenant: view.tenant ?? undefined,
      })
      return c.json({ ...page, deliveries: page.deliveries.map((one) => shown(view, one)) })
    },
    async 'GET /v1/webhooks/:id/deliveries'(c, query) {
      const view = viewOf(c)
      const range = {
        ...times(query),
        cursor: view.offsets.find(integer(query, 'cursor')),
        limit: integer(query, 'limit'),
        state: single(query, 'state'),
        types: list(query, 'type'),
        key: single(query, 'key'),
        search: single(query, 'search'),
        messageId: single(query, 'messageId'),
      }
      const page = await listDeliveries(db, c.req.param('id'), range, view)
      return c.json({
        deliveries: page.deliveries.map((one) => shown(view, one)),
        next: page.next && view.offsets.show(page.next),
      })
    },
    async 'GET /v1/webhooks/:id/deliveries/:offset'(c) {
      const view = viewOf(c)
      const offset = view.offsets.find(integerOf(c.req.param('offset'), 'offset', 0))
      const { dataText, ...one } = await getDelivery(db, c.req.param('id'), offset, {
        isCustomer: view.tenant !== null,
        isPortal: view.isPortal,
        types: view.types,
      })
      return jsonText(c, withData({ ...shown(view, one), dataText: dataText ?? 'null' }))
    },
    async 'GET /v1/webhooks/:id/attempts'(c, query) {
      const { tenant, offsets, types, attempts: ids } = viewOf(c)
      const range = {
        ...times(query),
        cursor: convertCursor(single(query, 'cursor') ?? '', offsets.find),
        limit: integer(query, 'limit'),
        offset: offsets.find(integer(query, 'offset')),
        outcome: single(query, 'outcome'),
      }
      const page = await listAttempts(db, c.req.param('id'), range, { types })
      const lines = page.attempts.map((attempt) => ({
        ...attempt,
        id: ids.show(attempt.id),
        offset: offsets.show(attempt.offset),
        // it names a host
        worker: tenant === null ? attempt.worker : null,
      }))
      return c.json({ attempts: lines, next: page.next && convertCursor(page.next, offsets.show) })
    },
    async 'GET /v1/webhooks/:id/history'(c, query) {
      const { tenant, offsets } = viewOf(c)
      const entries = await getWebhookHistory(db, c.req.param('id'), {
        cursor: offsets.find(integer(query, 'cursor')),
        limit: integer(query, 'limit'),
      })
      for (const entry of entries) {
        if (tenant !== null) entry.by = actorForCustomer(entry.by)
        entry.next &&= offsets.show(entry.next)
      }
      return c.json({ history: entries, next: entries.at(-1)?.next ?? null })
    },
    'GET /v1/webhooks/:id/failure': async (c) =>
      c.json({ failure: await getWebhookFailure(db, c.req.param('id'), viewOf(c)) }),
  }
}

function shown<Shown extends Pick<WebhookDelivery, 'offset' | 'trouble'>>(view: View, one: Shown): Shown {
  const { offset, trouble } = one
  return { ...one, offset: view.offsets.show(offset), trouble: trouble && shownFormatError(view, trouble) }
}

function times(query: URLSearchParams): { since: Date | undefined; until: Date | undefined } {
  const time = (name: string): Date | undefined => {
    const text = single(query, name)
    return text === undefined ? undefined : timeOf(name, text)
  }
  return { since: time('since'), until: time('until') }
}
