import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { eraseTenant } from '../../../src/admin/tenants/erase-tenant.ts'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { envOf, run } from '../../cli/support/run.ts'
import { conforming } from '../../server/http/suite/conformance.ts'
import type { HttpTarget } from '../../server/http/suite/target.ts'
import { rootKey, wholeApp } from '../../server/http/support/whole-app.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
beforeAll(async () => {
  server = await startApiServer()
  const client = createClient({ url: server.url, key: server.rootKey })
  await client.stream('orders').publishMany([{ type: 'a', data: 1 }])
  await client.queue('mails').configure({ concurrency: 1 })
  for (const tenant of ['acme', 'globex']) await client.tenants.put(tenant, {})
})
afterAll(() => server.close())

const warning = expect.stringContaining('Check the name')
const warn = vi.fn<typeof silentLog.warn>()

function call(method: string, path: string, body?: string): Promise<Response> {
  const { fetch } = wholeApp({ db: server.db, ports: createSystemPorts({ ...silentLog, warn }) })
  const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
  return conforming({ fetch } as HttpTarget).fetch(new Request(server.url + path, { method, headers, body }))
}

it.each([
  ['DELETE', '/v1/streams/orders*/events?through=0'],
  ['DELETE', '/v1/queues/mails*/dead'],
  ['DELETE', '/v1/tenants/acme*'],
])('%s %s warns of a misspelled name, but not if there is nothing to delete', async (method, path) => {
  const wrong = await call(method, path.replace('*', 'x'))
  const right = await call(method, path.replace('*', ''))
  expect([wrong.status, right.status]).toEqual([200, 200])
  expect(await wrong.json()).toMatchObject({ warning })
  expect(await right.json()).not.toHaveProperty('warning')
})

it('refuses to erase events of a misspelled stream, but not events that are gone', async () => {
  const erase = (stream: string) => call('POST', `/v1/streams/${stream}/erase`, '{"offsets":[99]}')
  expect([(await erase('ordres')).status, (await erase('orders')).status]).toEqual([404, 200])
})

it('logs a misspelled stream that is closed to agents', async () => {
  warn.mockClear()
  for (const stream of ['orders', 'odrers']) await call('DELETE', `/v1/streams/${stream}/agents`)
  expect(warn.mock.calls).toEqual([[{ stream: 'odrers' }, warning]])
})

it.each(['tenants erase globex* --yes', 'queues purge mails* --all', 'agents close orders*'])(
  '`%s` warns of a misspelled name',
  async (command) => {
    const withTypo = (typo: string) => run(command.replace('*', typo).split(' '), { env: envOf(server) })
    expect(await withTypo('y')).toMatchObject({ code: 0, err: warning })
    expect(await withTypo('')).toMatchObject({ code: 0, err: '' })
  },
)

it('knows a tenant that only has a run', async () => {
  const app = defineApp({ databaseUrl: server.databaseUrl, env: {}, log: silentLog })
  onTestFinished(() => app.close())
  await app.job('review', {}, async () => {}).send({}, { tenant: 'initech' })
  expect(await app.store.tenants.erase('initec')).toMatchObject({ warning })
  expect(await app.store.tenants.erase('initech')).toEqual({ done: true, events: 0, webhooks: 0 })
})

it("still erases with a role that can't read runs", async () => {
  const role = `eraser_${crypto.randomUUID().slice(0, 8)}`
  const runAll = (statements: string) => runQuery(server.db, sql.raw(`do $$ begin ${statements}; end $$`))
  await runAll(`create role ${role}; grant usage on schema millrace to ${role};
    grant all on all tables in schema millrace to ${role}; grant all on all routines in schema millrace to ${role};
    grant all on all sequences in schema millrace to ${role}; revoke all on millrace.runs from ${role}`)
  const url = new URL(server.databaseUrl)
  url.searchParams.set('options', `-c role=${role}`)
  const db = createNodePostgresDb({ url: url.href })
  onTestFinished(async () => {
    await db.close()
    await runAll(`drop owned by ${role}; drop role ${role}`)
  })
  expect(await eraseTenant(db, 'nobody', createSystemPorts())).toEqual({ done: true, events: 0, webhooks: 0 })
})
