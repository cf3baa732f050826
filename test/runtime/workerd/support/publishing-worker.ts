// Publishes with each client that uses `fetch`, and responds with the number of events that each then reads.
import { createClient } from '../../../../src/client/client.ts'
import { createMillrace } from '../../../../src/millrace.ts'
import { createNeonFetchDb } from '../../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../../src/postgres/db/drivers/neon-http.ts'

type Settings = Record<'DATABASE_URL' | 'MILLRACE_NEON_GATEWAY' | 'API_URL' | 'API_KEY', string>

export default {
  async fetch(_request: Request, env: Settings): Promise<Response> {
    const address = { url: env.DATABASE_URL, gateway: env.MILLRACE_NEON_GATEWAY }
    const streams = [
      createMillrace({ db: createNeonHttpDb(address) }).stream('neon-http'),
      createMillrace({ db: createNeonFetchDb(address) }).stream('neon-fetch'),
      createClient({ url: env.API_URL, key: env.API_KEY }).stream('client'),
    ]
    const counts = []
    for (const stream of streams) {
      await stream.publish({ type: 'placed', data: 1 })
      counts.push((await stream.read()).events.length)
    }
    return Response.json(counts)
  },
}
