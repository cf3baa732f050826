// The manual's sample for an id that Postgres chooses, in a Worker.
import { neonConfig } from '@neondatabase/serverless'
import { app, placeOrder } from '../../../../examples/neon-ids/orders.ts'
import { withMillrace } from '../../../../src/app/adapters/cloudflare.ts'

// the sample's first request comes before Millrace has told the driver of the gateway
neonConfig.fetchEndpoint = `http://${process.env.MILLRACE_NEON_GATEWAY}/sql`

export default withMillrace(app, {
  fetch: async (request: Request) => Response.json(await placeOrder(await request.text()).catch(() => null)),
})
