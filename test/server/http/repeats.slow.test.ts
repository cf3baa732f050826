import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { moveTenant } from '../../../src/server/databases/move-tenant.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createInstallation, type Installation } from '../databases/support/installation.ts'
import { startGateway } from '../../support/gateway.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { clientOf, repeatCases, testRepeats, url } from './support/repeat-cases.ts'

describe.each([
  ['neon-http', createNeonHttpDb],
  ['neon-fetch', createNeonFetchDb],
])('over %s, as the runtime role', (_, createDb) => {
  let db: Db
  beforeAll(async () => {
    const role = await createRuntimeRole()
    const gateway = await startGateway(role.url)
    db = createDb({ url: role.url, gateway })
    return () => gateway.close().then(() => role.drop())
  })
  testRepeats(() => db)
})

describe('with several databases', () => {
  let installation: Installation
  beforeAll(async () => void (installation = await createInstallation(['home', 'eu'])))
  afterAll(() => installation.close())

  it('H1: a repeat gets the first response after its tenant has moved, and erasing finds it', async () => {
    const { app, rootKey, databases } = installation
    const client = clientOf(app, rootKey)
    const calls: (() => Promise<unknown>)[] = []
    for (const route of [
      'POST /v1/webhooks',
      'POST /v1/webhooks/:id/rotate-secret',
      'POST /v1/keys',
      'POST /v1/queues/:queue/messages',
    ] as const) {
      const call = await repeatCases[route]!(client, 'acme', installation.db('home'))
      calls.push(() => call({ idempotencyKey: route }))
    }
    const first = await Promise.all(calls.map((call) => call()))
    await moveTenant(databases, createSystemPorts(), { tenant: 'acme', to: 'eu' })
    expect(await Promise.all(calls.map((call) => call()))).toEqual(first)
    await client.tenants.erase('acme')
    for (const { drizzle, tables } of databases.values())
      expect(await drizzle.select().from(tables.receipts)).not.toContainEqual(
        expect.objectContaining({ tenant: 'acme' }),
      )
  })

  it("repeats the request that has created a customer's last webhook", async () => {
    const { app, rootKey } = installation
    const { key } = await clientOf(app, rootKey).keys.create({
      name: 'own',
      scopes: ['manage', 'read'],
      tenant: 'full',
      streams: ['s'],
    })
    const create = (idempotencyKey: string): Promise<unknown> =>
      clientOf(app, key).webhooks.create({ stream: 's', url }, { idempotencyKey })
    const first = await create('last')
    await installation.db('home').drizzle.execute(`insert into millrace.webhooks
      select c.* from millrace.webhooks w, generate_series(1, 499) n,
        json_populate_record(w, json_build_object('id', n)) c where w.tenant = 'full'`)
    await expect(create('more')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    expect(await create('last')).toEqual(first)
  })
})
