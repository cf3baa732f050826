// An app in a Worker. Each request publishes its body.
import { durableObject, withMillrace } from '../src/app/adapters/cloudflare.ts'
import { defineApp } from '../src/app/entries/workerd-app.ts'

const app = defineApp()
const orders = app.stream('orders')

export class MillraceObject extends durableObject(app) {}

export default withMillrace(app, {
  async fetch(request: Request): Promise<Response> {
    await orders.publish({ type: 'bench.event', data: await request.json() })
    return new Response(null, { status: 204 })
  },
})
