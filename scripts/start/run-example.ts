// Connects the example to the development server.
import { readFile } from 'node:fs/promises'
import { Hono, type MiddlewareHandler } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { csrf } from 'hono/csrf'
import { app, db, events, placeOrder, say } from '../../examples/start/app.ts'
import { isForCustomer, subscribeCustomer, verifyAsCustomer } from '../../examples/start/customer.ts'
import { routes } from '../../examples/start/routes.ts'
import type { Grant } from '../../src/admin/keys/api-key.ts'
import { scopes } from '../../src/base/api/key.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { GuestCode } from '../../src/runtime/node/guest.ts'
import { packageFolder } from '../../src/runtime/node/package-version.ts'

type Server = Pick<Hono, 'fetch'>

export const page = '/example'

// without a listener, a restart of Postgres would end the process
db.$client.on('error', () => {})

/** What `app.start()` would run. */
export async function code(): Promise<GuestCode> {
  const { deployment, forProcess } = runtimeOf(app).connect()
  deployment.noteStart()
  return { deployment: await deployment.get(), formats: forProcess().formats }
}

/** @param isAlone the database has no other data, so it may get some more of the example's */
export async function begin(port: number, isAlone: boolean): Promise<void> {
  await subscribeCustomer(`http://127.0.0.1:${port}/receiver`, { mayCreate: isAlone })
  console.log(`Publish an event from another terminal:\n\n${publishCommand(port)}\n`)
  if (!isAlone) return say('This database has data of your own, so place an order on the example’s page')
  await placeOrder({ rollsBack: true })
  await placeOrder()
}

function publishCommand(port: number): string {
  const key = process.env.MILLRACE_ROOT_KEY!.replaceAll("'", String.raw`'\''`)
  const event = { type: 'order.placed', tenant: 'acme', data: { id: 'o_curl', total: 42 } }
  return [
    `  curl localhost:${port}/v1/streams/${events.name}/events`,
    `-H 'Authorization: Bearer ${key}'`,
    `-H 'Content-Type: application/json'`,
    `-d '${JSON.stringify(event)}'`,
  ].join(' \\\n    ')
}

export async function close(): Promise<void> {
  await app.close()
  await db.$client.end()
}

/** Serves the page, its routes and the customer's endpoint. The built-in receiver only gets the user's own webhooks. */
export function around(server: Server): Server {
  const site = new Hono({ strict: false })
    .get(page, async (c) => c.html(await readExample('page.html')))
    .use(`${page}/*`, csrf(), onlyOperators(server))
    .get(`${page}/source`, async (c) => c.text(await readExample('app.ts')))
    .route(page, routes)
    .post('/receiver', bodyLimit({ maxSize: 1_200_000 }), async (c) => {
      const refusal = await verifyAsCustomer(c.req.raw.headers, await c.req.text())
      return refusal ?? c.body(null, 204)
    })
    .onError((error, c) =>
      'getResponse' in error ? error.getResponse() : c.json({ detail: error.message }, 500),
    )
  return {
    fetch(request, ...rest) {
      const { pathname } = new URL(request.url)
      if (`${pathname}/`.startsWith(`${page}/`)) return site.fetch(request)
      if (pathname === '/receiver' && isForCustomer(request)) return site.fetch(request)
      return server.fetch(request, ...rest)
    },
  }
}

/** The page logs in as the console does. It reads, publishes and manages, so its user has to be allowed all that. */
function onlyOperators(server: Server): MiddlewareHandler {
  return async (c, next) => {
    const session = await server.fetch(
      new Request(new URL('/v1/session', c.req.url), { headers: c.req.raw.headers }),
    )
    const grant = session.ok ? ((await session.json()) as Grant) : undefined
    const isUnlimited = grant?.tenant === null && grant.streamPrefix === null
    if (isUnlimited && scopes.every((scope) => grant.scopes.includes(scope))) return next()
    return c.json({ detail: 'Open the link that npm start has printed. It logs you in.' }, 401)
  }
}

function readExample(file: string): Promise<string> {
  return readFile(new URL(`examples/start/${file}`, packageFolder()), 'utf8')
}
