import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { startApiServer } from '../../support/api-server.ts'
import { startGateway } from '../../support/gateway.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { testRepeats, url } from './support/repeat-cases.ts'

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

it("repeats the request that has created a customer's last webhook", async () => {
  const server = await startApiServer()
  onTestFinished(() => server.close())
  const { key } = await createClient({ url: server.url, key: server.rootKey }).keys.create({
    name: 'own',
    scopes: ['manage', 'read'],
    tenant: 'full',
    streams: ['s'],
  })
  const create = (idempotencyKey: string): Promise<unknown> =>
    createClient({ url: server.url, key }).webhooks.create({ stream: 's', url }, { idempotencyKey })
  const first = await create('last')
  await server.db.drizzle.execute(`insert into millrace.webhooks
    select c.* from millrace.webhooks w, generate_series(1, 499) n,
      json_populate_record(w, json_build_object('id', n)) c where w.tenant = 'full'`)
  await expect(create('more')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(await create('last')).toEqual(first)
})
