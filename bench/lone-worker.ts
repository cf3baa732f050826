// The manual's Worker, with a job for another type of event and a cron. parts/drain-instructions.ts counts what it costs.
import { defineApp } from 'millrace/app'
import { durableObject, withMillrace } from '../src/app/adapters/cloudflare.ts'
import { systemClock } from '../src/base/ports/system-ports.ts'

// Under callgrind, Postgres is so slow that a drain would poll while it waits for its own statements.
const slowerBy = 20
const { now, setTimeout: after } = systemClock
systemClock.now = () => now() / slowerBy
systemClock.setTimeout = (fn, ms) => after(fn, ms * slowerBy)

const app = defineApp({ name: 'shop' })
const events = app.stream('events')
app.job('refund', { on: events.on('order.refunded') }, () => {})
app.job('report', { cron: '@yearly' }, () => {})

export class MillraceObject extends durableObject(app) {}

export default withMillrace(app, {
  async fetch(request: Request): Promise<Response> {
    const { tenant, url } = (await request.json()) as { tenant: string; url?: string }
    if (url === undefined) await events.publish({ type: 'order.placed', tenant, data: { takesMs: 0 } })
    else await app.store.webhooks.create({ stream: 'events', tenant, url })
    return new Response(null, { status: 204 })
  },
})
