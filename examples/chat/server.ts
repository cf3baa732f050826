// A model's answer appears in a page while a worker writes it. Start `npx millrace dev` for the database, then:
// npx esbuild page.ts --bundle --format=esm --outfile=page.js
// DATABASE_URL=… MILLRACE_ROOT_KEY=… node server.ts
// DATABASE_URL=… node worker.ts
import { readFileSync } from 'node:fs'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { csrf } from 'hono/csrf'
import { answer, app } from './app.ts'

const web = new Hono().use(csrf())
web.all('/millrace/*', (c) => app.fetch(c.req.raw))

// There is no login here: whoever has the address of a chat can read it.
web.post('/chats', async (c) => {
  const { question } = await c.req.parseBody()
  const dedupeKey = crypto.randomUUID()
  await answer.send(String(question), { dedupeKey })
  return c.redirect(`/?chat=${dedupeKey}`, 303)
})
web.get('/chats/:chat/token', async (c) => {
  const { token } = await answer.token({ dedupeKey: c.req.param('chat') })
  return c.text(token, 200, { 'cache-control': 'no-store' })
})

web.get('/', (c) => c.html(readFileSync('page.html', 'utf8')))
web.get('/page.js', (c) =>
  c.body(readFileSync('page.js', 'utf8'), 200, {
    'content-type': 'text/javascript',
  }),
)

serve(
  {
    fetch: web.fetch,
    hostname: '127.0.0.1',
    port: Number(process.env.PORT ?? 3000),
  },
  ({ port }) => console.log(`open http://127.0.0.1:${port}`),
)
