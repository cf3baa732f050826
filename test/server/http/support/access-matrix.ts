import type { Hono } from 'hono'
import type { Scope } from '../../../../src/base/api/key.ts'
import { createClient, type Client } from '../../../../src/client/client.ts'
import { openApiDocument } from '../../../../src/server/http/openapi/document.ts'
import { createToken } from '../../../../src/server/http/token.ts'
import { rootKey } from './whole-app.ts'

export const origin = 'http://millrace.test'
const own = { stream: 'orders', tenant: 'acme' }

/** A key or token of each kind, by the heading of its column. */
async function createCallers(client: Client): Promise<Record<string, string | null>> {
  const all: Scope[] = ['publish', 'read', 'work', 'manage']
  const key = async (scopes: Scope[], limits = {}): Promise<string> =>
    (await client.keys.create({ name: 'a caller', scopes, ...limits })).key
  const portal = async (readOnly: boolean): Promise<string> =>
    (await client.createPortalLink({ ...own, readOnly })).url.split('#token=')[1]!
  return {
    nobody: null,
    root: rootKey,
    publish: await key(['publish']),
    read: await key(['read']),
    work: await key(['work']),
    manage: await key(['manage']),
    'manage+read': await key(['manage', 'read']),
    'manage+publish': await key(['manage', 'publish']),
    prefix: await key(all, { streamPrefix: 'ord' }),
    tenant: await key(all, { tenant: own.tenant, streams: [own.stream] }),
    'other-stream': await key(all, { tenant: own.tenant, streams: ['invoices'] }),
    'other-tenant': await key(all, { tenant: 'globex', streams: [own.stream] }),
    token: (await client.createToken({ stream: own.stream, allTenants: true })).token,
    'tenant-token': (await client.createToken({ stream: own.stream, tenant: own.tenant })).token,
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

/** Returns the headings and a row for each operation, of an app that is served below a path. */
export type Matrix = (served: Pick<Hono, 'fetch'>, base: string, headings?: string[]) => Promise<string[][]>

/** Creates the callers, and a webhook for them to ask for. */
export async function prepareMatrix(app: Hono): Promise<Matrix> {
  const client = createClient({
    url: origin,
    key: rootKey,
    fetch: async (url, init) => app.request(url, init),
  })
  const callers = await createCallers(client)
  const { id } = await client.webhooks.create({ ...own, url: 'https://example.com/' })
  const values: Record<string, string> = { ...own, id, code: 'FORBIDDEN' }
  const { paths } = openApiDocument('1')

  return async (served, base, headings = Object.keys(callers)) => {
    /** An unknown parameter is refused with a 400 after the access check, so no request changes anything. */
    async function outcome(method: string, path: string, key?: string | null): Promise<string> {
      const address = path.replace(/\{(\w+)\}/g, (_, name: string) => values[name] ?? '1')
      const headers = {
        origin,
        'content-type': 'application/json',
        ...(key && { authorization: `Bearer ${key}` }),
      }
      const body = method === 'GET' ? null : '{"id":1,"method":"ping"}'
      const { status } = await served.fetch(
        new Request(`${origin}${base}${address}?unknown=1`, { method, headers, body }),
      )
      return status <= 400 ? 'yes' : String(status)
    }

    const lines = [[...headings, 'operation']]
    for (const path of Object.keys(paths).toSorted()) {
      for (const method of Object.keys(paths[path]!)
        .map((name) => name.toUpperCase())
        .toSorted()) {
        const cells = headings.map(async (heading) =>
          (await outcome(method, path, callers[heading])).padEnd(heading.length),
        )
        lines.push([...(await Promise.all(cells)), `${method} ${path}`])
      }
    }
    return lines
  }
}
