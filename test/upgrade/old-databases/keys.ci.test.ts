// API keys as 0.9.0 stores them, before the upgrade and during it.
import { expect, it } from 'vitest'
import { keysWithoutStreams } from '../../../src/admin/findings/api-key-findings.ts'
import { createKeys } from '../../../src/admin/keys/keys-handle.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { reviewedAfter } from '../../../src/postgres/db/migrate/review/review.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createGate } from '../../../src/server/http/auth.ts'
import { appWith, call, rootKey as appKey } from '../../app/support/apps.ts'
import { createMigratedPlace, createPlaceOf } from './support/database.ts'

const files = await readMigrationFiles()
const secretOf = (id: string): string => `mr_key_${Buffer.from(id).toString('hex').padEnd(48, '0')}`

function storeKey(db: Db, id: string, scopes: string, tenant = '', prefix = ''): Promise<unknown> {
  return db.drizzle.execute(`insert into millrace.api_keys (id, name, hash, scopes, stream_prefix, tenant)
    values ('${id}', '${id}', encode(sha256('${secretOf(id)}'), 'hex'), '{${scopes}}', nullif('${prefix}', ''), nullif('${tenant}', ''))`)
}

function publish(db: Db, tenant: string, ...streams: string[]): Promise<unknown> {
  return db.drizzle.execute(
    `select millrace.publish_event(s, 'a', '1', tenant => '${tenant}') from unnest('{${streams.join()}}'::text[]) s`,
  )
}

async function reviewOf(db: Db, dryRun = false): Promise<string[]> {
  const lines: string[] = []
  await migrate(db, { files, dryRun, onReview: (line) => line.includes('API key') && lines.push(line) })
  return lines
}

async function limitsOf(db: Db): Promise<Record<string, unknown>> {
  const { keys } = await createKeys(db).list()
  return Object.fromEntries(keys.map((key) => [key.id, [key.scopes.join(), key.streams ?? key.streamPrefix]]))
}

it('keys keep what they used, `migrate` lists them, and one that gets nothing is reported', async () => {
  const { db, url } = await createPlaceOf(12)
  await migrate(db, { files: files.filter(({ name }) => name <= reviewedAfter) })
  await publish(db, 'acme', 'events', 'internal')
  await publish(db, 'globex', 'hooked', 'theirs')
  await db.drizzle
    .execute(`insert into millrace.webhooks (id, stream_id, tenant, url, "offset", ordering, format, signature, state, max_attempts, timeout_ms)
    select 'wh_' || s.id, s.id, 'acme', 'https://example.com/', 0, 'none', 'standard', 'hmac', 'paused', 1, 1000
    from millrace.streams s where s.name in ('hooked', 'millrace.webhooks')`)
  await storeKey(db, 'acme', 'read,manage', 'acme')
  await storeKey(db, 'prefix', 'read,manage', 'acme', 'ev')
  await storeKey(db, 'new', 'read', 'initech')
  await storeKey(db, 'tokens', '', 'acme')
  await storeKey(db, 'worker', 'publish,read')
  await storeKey(db, 'agent', 'read', '', 'ev')
  const asStored = async (): Promise<unknown> =>
    (
      await db.drizzle.execute(
        'select id, hash, scopes, stream_prefix, tenant from millrace.api_keys order by id',
      )
    ).rows
  const before = await asStored()

  const planned = await reviewOf(db, true)
  expect(planned).toEqual([
    expect.stringMatching(/"acme" only keeps the streams events, hooked, internal\..*update acme --streams/),
    expect.stringMatching(/"initech" gets no streams.*update new --streams/),
    expect.stringMatching(/gets the scope work.*: millrace keys update worker --scopes publish,read$/),
  ])
  expect(await reviewOf(db)).toEqual(planned)
  expect(await limitsOf(db)).toEqual({
    acme: ['read,manage', ['events', 'hooked', 'internal']],
    prefix: ['read,manage', 'ev'],
    new: ['read', []],
    worker: ['publish,read,work', null],
    agent: ['read', 'ev'],
  })

  const statusesOfPrefix = (): Promise<number[]> => {
    const app = appWith({ DATABASE_URL: url, MILLRACE_ROOT_KEY: appKey })
    const paths = ['/v1/streams/events/events', '/v1/webhooks?stream=events', '/v1/keys']
    return Promise.all(
      paths.map(async (path) => (await call(app, path, undefined, secretOf('prefix'))).status),
    )
  }
  expect(await statusesOfPrefix()).toEqual([200, 403, 403])

  const keys = createKeys(db)
  for (const id of ['acme', 'prefix']) await keys.update(id, { streams: ['events'] })
  expect(await statusesOfPrefix()).toEqual([200, 200, 200])
  await keys.update('worker', { scopes: ['publish', 'read'] })
  await expect(keys.update('tokens', { scopes: ['read'] })).rejects.toMatchObject({ code: 'NOT_FOUND' })
  // after a rollback, they are what they were
  expect(await asStored()).toEqual(before)

  await storeKey(db, 'late', 'read', 'acme')
  await storeKey(db, 'late-worker', 'read')
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) }
  const gate = createGate({ db, rootKey: 'a root key', ports: { ...createSystemPorts(), log } })
  for (const _ of [1, 2]) expect((await gate.identify(secretOf('late')))?.grant.streams).toEqual([])
  expect(warnings).toEqual([expect.stringContaining('keys update late --streams')])
  expect(await keysWithoutStreams(db)).toMatchObject(
    ['late', 'new'].map((id) => ({ level: 'warn', text: expect.stringContaining(`update ${id} --streams`) })),
  )
  expect(await reviewOf(db)).toEqual([expect.stringMatching(/"late" .* only keeps the streams events\./)])
  expect(await limitsOf(db)).toMatchObject({
    late: ['read', ['events']],
    'late-worker': ['read,work', null],
    worker: ['publish,read', null],
  })
  expect(await reviewOf(db)).toEqual([])
})

it("`migrate` sums up many customers' keys, and names the streams that most of them keep", async () => {
  const { db } = await createPlaceOf(12)
  await migrate(db, { files: files.filter(({ name }) => name <= reviewedAfter) })
  await db.drizzle.execute(`insert into millrace.api_keys (id, name, hash, scopes, tenant)
    select 'k' || n, 'k', n, '{read}', 't' || n from generate_series(100, 199) n;
    select millrace.publish_event(s, 'a', '1', tenant => 't' || n)
    from generate_series(100, 159) n, unnest(array['events', 'a' || n]) s`)
  for (const tenant of ['t158', 't159']) await publish(db, tenant, 'internal')
  expect(await reviewOf(db, true)).toEqual([
    expect.stringMatching(
      /^60 API keys .*: events \(60 keys\), internal \(2 keys\), a100 \(1 key\), .* and 12 more\..*`millrace keys list`/,
    ),
    expect.stringMatching(/^40 API keys .* no streams.*: k160, .* and 20 more\..*`millrace keys list`/),
  ])
  await migrate(db, { files })
  const limits = await limitsOf(db)
  expect(Object.keys(limits)).toHaveLength(100)
  expect(limits).toMatchObject({ k159: ['read', ['a159', 'events', 'internal']], k199: ['read', []] })
})

it("a key that the last release creates during the upgrade gets no stream that only other tenants' keys name", async () => {
  const { db } = await createMigratedPlace()
  for (const tenant of ['acme', 'initech']) await publish(db, tenant, 'events', 'partners', 'internal')
  for (const [tenant, stream] of Object.entries({ acme: 'events', globex: 'partners' }))
    await createKeys(db).create({ name: 'named', scopes: ['read'], tenant, streams: [stream] })
  await storeKey(db, 'second', 'read', 'acme')
  await storeKey(db, 'first', 'read', 'initech')
  await migrate(db, { files })
  expect(await limitsOf(db)).toMatchObject({
    second: ['read', ['events']],
    first: ['read', ['events', 'partners']],
  })
})
