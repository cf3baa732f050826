import type { SQL } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { revokeKey } from '../../../src/admin/keys/revoke-key.ts'
import { tenantKeyOf } from '../../../src/admin/keys/tenant-key.ts'
import { updateKey } from '../../../src/admin/keys/update-key.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createDeferred } from '../../../src/postgres/wakes/deferred.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { sealer } from '../../support/encryption.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'

let database: TestDatabase
let db: Db

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
})
afterAll(async () => {
  await db.close()
  await database.drop()
})

/** An app with a clock that the test moves, and what it answers to a request that needs no query of its own. */
function appAt(own: Db) {
  let now = 1_000_000
  const ports = { ...createSystemPorts(), clock: { ...createSystemPorts().clock, now: () => now } }
  const app = createApp({
    db: own,
    rootKey: 'a-root-key-for-these-tests',
    ports,
    targetPolicy: {},
    sealer,
  })
  return {
    advance: (ms: number) => void (now += ms),
    async revoke(id: string): Promise<number> {
      const headers = { authorization: 'Bearer a-root-key-for-these-tests' }
      return (await app.request(`/v1/keys/${id}`, { method: 'DELETE', headers })).status
    },
    async createKey(key: string): Promise<number> {
      const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' }
      const body = JSON.stringify({ name: 'n', scopes: ['manage'] })
      return (await app.request('/v1/keys', { method: 'POST', headers, body })).status
    },
    session: (method: string, cookie = '') =>
      app.request('/v1/session', {
        method,
        headers: { cookie, 'sec-fetch-site': 'same-origin', 'content-type': 'application/json' },
        ...(method === 'POST' && { body: '{"key":"a-root-key-for-these-tests"}' }),
      }),
    async ask(key: string): Promise<number> {
      const headers = { authorization: `Bearer ${key}` }
      return (await app.request('/v1/streams/s/events?limit=0', { headers })).status
    },
  }
}

describe('the gate', () => {
  it('asks the database for a key once in ten seconds, and lets a revoked one in no longer than that', async () => {
    const { id, key } = await createKey(db, { name: 'n', scopes: ['read'] })
    const app = appAt(db)
    expect(await app.ask(key)).toBe(200)
    // by another process
    await revokeKey(db, id)
    app.advance(9_999)
    expect(await app.ask(key)).toBe(200)
    app.advance(1)
    expect(await app.ask(key)).toBe(401)
  })

  it('lets no key that was revoked elsewhere create another one, which would outlive it', async () => {
    const { id, key } = await createKey(db, { name: 'n', scopes: ['manage'] })
    const app = appAt(db)
    expect(await app.createKey(key)).toBe(201)
    await revokeKey(db, id)
    expect(await app.createKey(key)).toBe(401)
  })

  it('H6: follows a change that was made elsewhere within ten seconds, also while it confirms other keys', async () => {
    const input = { name: 'n', scopes: ['read', 'manage'], tenant: 'acme', streams: ['s'] } as const
    const [changed, other] = [await createKey(db, input), await createKey(db, input)]
    const app = appAt(db)
    const ask = async (): Promise<number[]> => [await app.ask(changed.key), await app.ask(other.key)]
    expect(await ask()).toEqual([200, 200])
    await updateKey(db, changed.id, { streams: ['other'] })
    // the new key would get the old streams
    expect(await app.createKey(changed.key)).toBe(401)
    app.advance(8_000)
    expect(await ask()).toEqual([403, 200])
    expect(await app.createKey(changed.key)).toBe(201)
  })

  it('H5: refuses a cookie within ten seconds of its logout on another server', async () => {
    const [one, other] = [appAt(db), appAt(db)]
    const cookie = (await one.session('POST')).headers.get('set-cookie')!.split(';')[0]
    expect((await other.session('GET', cookie)).status).toBe(200)
    await one.session('DELETE', cookie)
    expect((await appAt(db).session('GET', cookie)).status).toBe(401)
    other.advance(10_000)
    expect((await other.session('GET', cookie)).status).toBe(401)
  })

  it('deletes the rows of expired sessions at a login, and no others', async () => {
    const app = appAt(db)
    await app.session('POST')
    await tenantKeyOf(db, 'acme')
    const { key } = await createKey(db, { name: 'n', scopes: ['read'] })
    await db.drizzle.execute(`update millrace.api_keys set created_at = now() - interval '169 hours'`)
    await app.session('POST')
    await app.session('POST')
    const rows = await db.drizzle.select().from(db.tables.apiKeys)
    const names = rows.flatMap(({ name, scopes }) => (scopes.length === 0 ? name : []))
    expect(names.toSorted()).toEqual(['session', 'session', 'tokens'])
    expect(await app.ask(key)).toBe(200)
  })

  it('forgets what it looked up while the key was being revoked', async () => {
    const { id, key } = await createKey(db, { name: 'n', scopes: ['read'] })
    const [found, revoked] = [createDeferred<void>(), createDeferred<void>()]
    let held = false
    const execute = async (statement: SQL): Promise<unknown> => {
      const answer: unknown = await db.drizzle.execute(statement)
      if (held) return answer
      held = true
      found.resolve()
      await revoked.promise
      return answer
    }
    const drizzle = new Proxy(db.drizzle, {
      get: (target, name) => (name === 'execute' ? execute : Reflect.get(target, name, target)),
    })
    const app = appAt(Object.assign(Object.create(db) as Db, { drizzle }))
    const asked = app.ask(key)
    await found.promise
    expect(await app.revoke(id)).toBe(204)
    revoked.resolve()
    expect([await asked, await app.ask(key)]).toEqual([401, 401])
  })

  it('does not fall back on an outdated key if only its look-up fails', async () => {
    const { id, key } = await createKey(db, { name: 'n', scopes: ['read'] })
    const spy = countStatements(db)
    const app = appAt(spy.db)
    expect(await app.ask(key)).toBe(200)
    // by another process
    await revokeKey(db, id)
    app.advance(3_600_000)
    spy.before(() => {
      spy.before(() => {})
      throw new MillraceError('DATABASE_UNAVAILABLE', 'the connection was lost')
    })
    expect([await app.ask(key), await app.ask(key)]).toEqual([503, 401])
  })

  it('finds a key that was made after it had been asked for in vain', async () => {
    const app = appAt(db)
    const { key } = await createKey(db, { name: 'n', scopes: ['read'] })
    expect(await app.ask(`mr_key_${'0'.repeat(48)}`)).toBe(401)
    expect(await app.ask(key)).toBe(200)
  })

  it('lets the root key in, and what is no key at all out, without the database', async () => {
    const closed = createNodePostgresDb({ url: database.url })
    await closed.close()
    const app = appAt(closed)
    expect(await app.ask('a-root-key-for-these-tests')).toBe(200)
    expect(await app.ask('another')).toBe(401)
    const { key } = await createKey(db, { name: 'n', scopes: ['read'] })
    expect(await app.ask(key)).toBe(503)
  })
})
