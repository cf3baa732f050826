// Adds a graphile-worker job for each event. An idempotency key becomes the job's key.
import { makeWorkerUtils } from 'graphile-worker'
import { logger } from './graphile-worker-app.ts'
import { serveQueueRoute } from './queue-route.ts'

serveQueueRoute(async () => {
  const utils = await makeWorkerUtils({ connectionString: process.env.DATABASE_URL, logger })
  return {
    query: (text, values) => utils.withPgClient((client) => client.query(text, values)),
    send: async (event, jobKey) => (await utils.addJob('webhook', event, { jobKey })).id,
  }
})
