import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { seconds } from 'millrace/app'
import { app } from './millrace.ts'

// fires crons, starts runs for events and delivers webhooks, but runs no job
await app.start({ jobs: [] })
const server = serve({ fetch: app.fetch, port: Number(process.env.PORT) })

process.once('SIGTERM', async () => {
  // live updates never end by themselves
  await Promise.race([once(server.close(), 'close'), setTimeout(seconds(10))])
  await app.close()
  process.exit()
})
