import { serve } from '@hono/node-server'
import { startWithServer } from 'millrace/app'
import { app } from './millrace.js'
import { routes } from './routes.js'

await startWithServer(app)

serve({ fetch: routes.fetch, port: Number(process.env.PORT ?? 3000) }, ({ port }) =>
  console.log(`Listening on port ${port}`),
)
