import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { sql } from 'drizzle-orm'
import fc from 'fast-check'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { connectionStringOf } from '../../../src/postgres/db/drivers/database-url.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { translateError } from '../../../src/postgres/db/translate-error.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { run } from '../../cli/support/run.ts'
import { behindTls } from '../../support/behind-tls.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { folderWith } from '../../support/folder-with.ts'
import { createAuthority, hasOpenssl } from '../../webhooks/support/certificates.ts'

/** What `pg` makes of the setting. It doesn't connect. */
function understood(DATABASE_URL: string): object {
  const connectionString = connectionStringOf(readSettings({ DATABASE_URL }).databaseUrl!)
  const { user, password, host, port, database } = new pg.Client({ connectionString })
  return { user, password, host, port, database }
}

describe('an address as people paste it', () => {
  const plain = 'postgres://app:hunter2@db.test:6000/shop'
  const parts = { user: 'app', password: 'hunter2', host: 'db.test', port: 6000, database: 'shop' }

  it.each<[string, object?]>([
    [` "${plain}"\r\n`],
    [`psql '${plain}?sslmode=require&channel_binding=require'`],
    [`export DATABASE_URL="${plain}?schema=public"`],
    ['PostgreSQL+psycopg2://app:hunter2@db.test:6000/shop'],
    ['jdbc:postgresql://db.test:6000/shop?user=app&amp;password=hunter2'],
    ['postgres://app:hunter2@db.test:6000?dbname=shop'],
    ['psql "host=db.test port=6000 dbname=shop user=app password=hunter2"'],
    [
      String.raw`host=::1 port = 6000 dbname=shop user=app password='a \'#/'`,
      { host: '::1', password: "a '#/" },
    ],
    ['host=/run/pg port=6000 dbname=shop user=app password=hunter2', { host: '/run/pg' }],
    ['postgres://app:hunter2@/shop?host=/run/pg&port=6000', { host: '/run/pg' }],
    ['postgres://app:hunter2@:6000/shop?host=/run/pg', { host: '/run/pg' }],
    ['postgres://app:hunter2@%2Frun%2Fpg:6000/shop', { host: '/run/pg' }],
    ['postgres://app@azure:a@b c%2F@db.test:6000/shop', { user: 'app@azure', password: 'a@b c/' }],
    [`${plain}@eu?application_name=me@home`, { database: 'shop@eu' }],
  ])('is understood: %s', (text, other = {}) => {
    expect(understood(text)).toEqual({ ...parts, ...other })
  })

  it.each([
    ['postgres://app:4711/hunter2@db.test/shop', 'percent-encode'],
    ['postgres://app:4711?hunter2@db.test/shop', 'percent-encode'],
    ['postgres://app:x@hunter2#y@db.test/shop', 'percent-encode'],
    ['postgres://app:hunter2@db.test:port/shop', 'no valid host and port'],
    ['postgres://app:[YOUR-PASSWORD]@db.test/shop', 'placeholder'],
    ['postgres://app:********@db.test/shop', 'placeholder'],
    ['${{Postgres.DATABASE_URL}}', 'variable that is not set'],
    ['postgres://app:hunter2@a.test:1,b.test:2/shop', 'several hosts'],
    ['postgres://app:hunter2@a.test,b.test/shop', 'several hosts'],
    ['postgres:///shop?service=live', 'needs a host'],
    [`${plain}?dbname=other`, 'two databases'],
    ['prisma+postgres://db.test/?api_key=hunter2', 'direct TCP address'],
    ['PGPASSWORD=hunter2 psql -h db.test -U app shop', 'URL form'],
    ['host=db.test;password=hunter2', 'URL form'],
  ])('is refused with the cause, and without the password: %s', (text, cause) => {
    expect(() => understood(text)).toThrow(cause)
    expect(() => understood(text)).not.toThrow(/hunter2|4711/)
  })

  it('with an unencoded password is read right or refused, never as another host', () => {
    const passwords = fc.string({ unit: fc.constantFrom(...'aB1@:/?#&= ,'), minLength: 1 })
    fc.assert(
      fc.property(passwords, (password) => {
        const read = (): object => understood(`postgres://app:${password}@db.test:6000/shop`)
        if (/[/?#]/.test(password)) expect(read).toThrow('percent-encode')
        else expect(read()).toEqual({ ...parts, password })
      }),
      { numRuns: 500 },
    )
  })

  it.each([
    ...[
      'sslmode=require',
      'sslmode=prefer',
      'sslmode=verify-ca',
      'sslMode=Require',
      'ssl=true',
      'ssl=require',
    ],
    ...['sslrootcert=system', 'sslmode=verify-full&sslrootcert=system'],
  ])('verifies, in the only spelling that `pg` has no warning for: %s', (query) => {
    expect(connectionStringOf(`${plain}?${query}`)).toBe(`${plain}?sslmode=verify-full`)
  })
})

async function connectTo(url: string): Promise<string> {
  const db = createNodePostgresDb({ url })
  try {
    await runQuery(db, sql`select 1`)
    await (await db.connectDirect()).close()
    return 'connected'
  } catch (error) {
    return (error as Error).message
  } finally {
    await db.close()
  }
}

describe('a connection', () => {
  let database: TestDatabase
  beforeAll(async () => void (database = await createTestDatabase()))
  afterAll(() => database.drop())

  it('goes through a Unix socket', async () => {
    const { username, password, hostname, port, pathname } = new URL(database.url)
    const folder = folderWith({})
    const server = createServer((socket) =>
      pipeline(socket, connect(Number(port), hostname), socket, () => {}),
    )
    await once(server.listen(`${folder}/.s.PGSQL.6000`), 'listening')
    onTestFinished(() => void server.close())
    const DATABASE_URL = `postgres://${username}:${password || 'p'}@${pathname}?host=${folder}&port=6000`
    const { out } = await run(['migrate', '--dry-run'], { env: { DATABASE_URL } })
    expect(out).toContain(`Postgres at ${folder}:6000${pathname} (DATABASE_URL in the environment)`)
  })

  it('is unencrypted with ssl=false', async () => {
    expect(await connectTo(`${database.url}?ssl=false`)).toBe('connected')
  })

  it.runIf(hasOpenssl)('to a server with a private certificate names what to add, which works', async () => {
    const authority = createAuthority()
    onTestFinished(() => authority.remove())
    let certificate = authority.issue('127.0.0.1')
    const url = await behindTls(database.url, () => certificate)
    const trusted = `${url}?sslmode=require&sslrootcert=${authority.path}`
    expect(await connectTo(`${url}?sslmode=require`)).toContain('MILLRACE_DATABASE_CA')
    expect(await connectTo(`${url}?sslrootcert=system`)).toContain('MILLRACE_DATABASE_CA')
    expect(await connectTo(`${trusted}.missing`)).toContain('check the path in sslrootcert')
    expect(await connectTo(trusted)).toBe('connected')
    expect(await connectTo(`${url}?sslmode=no-verify`)).toBe('connected')
    certificate = authority.issue('127.0.0.2')
    expect(await connectTo(trusted)).toContain('add uselibpqcompat=true&sslmode=verify-ca')
    expect(await connectTo(`${trusted}&uselibpqcompat=true&sslmode=verify-ca`)).toBe('connected')
  })

  it.each([
    [undefined, 'The server does not support SSL connections', 'sslmode=disable'],
    [
      '28000',
      'no pg_hba.conf entry for host "h", user "u", database "d", no encryption',
      'sslmode=verify-full',
    ],
    [undefined, 'SASL: SCRAM-SERVER-FIRST-MESSAGE: client password must be a string', 'add the password'],
    [undefined, 'internal error; reference = 6niiv11g636quhvi77i86g8m', 'use Hyperdrive'],
    ['ENOTFOUND', 'getaddrinfo ENOTFOUND db.abc.supabase.co', "use the pooler's"],
  ])('that fails with %s %s gets advice', (code, message, advice) => {
    expect(translateError(Object.assign(new Error(message), { code })).message).toContain(advice)
  })
})
