import { Hono } from 'hono'
import { expect, it, onTestFinished } from 'vitest'
import type { Scope } from '../../src/base/api/key.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { openApiDocument } from '../../src/server/http/openapi/document.ts'
import { createToken } from '../../src/server/http/token.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

const origin = 'http://millrace.test'
const own = { stream: 'orders', tenant: 'acme' }

/** A key or token of each kind, by the heading of its column. */
async function createCallers(client: Client): Promise<Record<string, string | null>> {
  const all: Scope[] = ['publish', 'read', 'manage']
  const key = async (scopes: Scope[], limits = {}): Promise<string> =>
    (await client.keys.create({ name: 'a caller', scopes, ...limits })).key
  const portal = async (readOnly: boolean): Promise<string> =>
    (await client.createPortalLink({ ...own, readOnly })).url.split('#token=')[1]!
  return {
    nobody: null,
    root: rootKey,
    publish: await key(['publish']),
    read: await key(['read']),
    manage: await key(['manage']),
    'manage+read': await key(['manage', 'read']),
    'manage+publish': await key(['manage', 'publish']),
    prefix: await key(all, { streamPrefix: 'ord' }),
    tenant: await key(all, { tenant: own.tenant }),
    'other-tenant': await key(all, { tenant: 'globex' }),
    token: (await client.createToken({ stream: own.stream })).token,
    'tenant-token': (await client.createToken({ tenant: own.tenant })).token,
    portal: await portal(false),
    'read-only': await portal(true),
    'run-token': await createToken(
      {
        issuer: 'root',
        until: Date.now() + 3_600_000,
        stream: null,
        tenantKey: null,
        run: { job: '1', id: 1, showError: false },
      },
      rootKey,
    ),
  }
}

// After you add a route, run this file with `--update`, and check the new line.
it.each(['', '/mounted'])(
  'each operation at `%s/` admits the callers that access-matrix.txt lists, and refuses the others',
  async (base) => {
    const database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url })
    onTestFinished(() => db.close().then(() => database.drop()))
    const app = wholeApp({ db, metrics: async () => '' })
    const client = createClient({
      url: origin,
      key: rootKey,
      fetch: async (url, init) => app.request(url, init),
    })
    const callers = await createCallers(client)
    const { id } = await client.webhooks.create({ ...own, url: 'https://example.com/' })
    const served = base === '' ? app : new Hono().route(base, app)
    const values: Record<string, string> = { ...own, id, code: 'FORBIDDEN' }

    /** An unknown parameter is refused with a 400 after the access check, so no request changes anything. */
    async function outcome(method: string, path: string, key: string | null): Promise<string> {
      const address = path.replace(/\{(\w+)\}/g, (_, name: string) => values[name] ?? '1')
      const { status } = await served.request(`${origin}${base}${address}?unknown=1`, {
        method,
        headers: {
          origin,
          'content-type': 'application/json',
          ...(key && { authorization: `Bearer ${key}` }),
        },
        body: method === 'GET' ? null : '{"id":1,"method":"ping"}',
      })
      return status <= 400 ? 'yes' : String(status)
    }

    const lines = [[...Object.keys(callers), 'operation']]
    const { paths } = openApiDocument('1')
    for (const path of Object.keys(paths).toSorted()) {
      for (const method of Object.keys(paths[path]!)
        .map((name) => name.toUpperCase())
        .toSorted()) {
        const cells = Object.entries(callers).map(async ([heading, key]) =>
          (await outcome(method, path, key)).padEnd(heading.length),
        )
        lines.push([...(await Promise.all(cells)), `${method} ${path}`])
      }
    }
    await expect(lines.map((cells) => `${cells.join(' ')}\n`).join('')).toMatchFileSnapshot(
      'access-matrix.txt',
    )
  },
)
