import dns from 'node:dns'
import { readFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { sql } from 'drizzle-orm'
import pg from 'pg'
import postgres from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { connectionStringOf } from '../../../src/postgres/db/drivers/database-url.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createPostgresJsDb } from '../../../src/postgres/db/drivers/postgres-js.ts'
import { createWorkerdPostgresDb } from '../../../src/postgres/db/drivers/workerd-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { readTarget } from '../../../src/postgres/gateway/target.ts'
import { run } from '../../cli/support/run.ts'
import { behindTls } from '../../support/behind-tls.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createAuthority, hasOpenssl, type Certificate } from '../../webhooks/support/certificates.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

/** What any client of `pg` makes of the address. It doesn't connect. */
const tlsOf = (url: string): unknown => new pg.Client(connectionStringOf(url)).ssl

describe('an address without a mode', () => {
  it.each([
    ...[
      'localhost',
      '127.0.0.1',
      '[::1]',
      '%2Frun%2Fpg',
      'db',
      'DB.',
      'db.shop.svc',
      'db.shop.svc.cluster.local',
    ],
    ...['postgres.railway.internal', 'id.hyperdrive.local', '10.1.2.3', '172.31.0.1', '192.168.0.9'],
    ...['100.64.0.1', '[fd00::1]'],
  ])('asks for no TLS at %s', (host) => {
    expect(tlsOf(`postgres://app@${host}/shop`)).toBe(false)
  })

  it.each([
    ...['db.example.com', '203.0.113.7', '172.32.0.1', '100.128.0.1', '[2001:db8::1]', '[fd::1]'],
    ...['10.example.com', 'db.internal.example.com', 'db.notlocal', '3405803783', '0xcb007107', '010.0.0.1'],
  ])('verifies at %s, unless it turns TLS off', (host) => {
    expect(tlsOf(`postgres://app@${host}/shop`)).toEqual({})
    expect(tlsOf(`postgres://app@${host}/shop?sslmode=disable`)).toBe(false)
  })

  it('is judged by the host that `pg` connects to', () => {
    expect(tlsOf('postgres://app@localhost/shop?host=db.example.com')).toEqual({})
    vi.stubEnv('PGHOST', 'db.example.com')
    expect(tlsOf('postgres:///shop')).toEqual({})
    expect(tlsOf('postgres://db/shop')).toBe(false)
  })

  it('takes the mode of PGSSLMODE', () => {
    vi.stubEnv('PGSSLMODE', 'disable')
    expect(tlsOf('postgres://db.example.com/shop')).toBe(false)
    expect(tlsOf('postgres://db.example.com/shop?sslmode=require')).toEqual({})
    vi.stubEnv('PGSSLMODE', 'require')
    expect(tlsOf('postgres://db/shop?uselibpqcompat=true')).toEqual({})
  })

  it('gets no gateway for a public host, because the gateway does not encrypt', () => {
    for (const url of ['db.example.com/shop', 'db.example.com/shop?sslmode=prefer'])
      expect(() => readTarget(`postgres://${url}`)).toThrow('sslmode=disable')
    for (const url of ['db/shop', 'localhost/shop?sslmode=prefer', 'db.example.com/shop?sslmode=disable'])
      expect(readTarget(`postgres://${url}`).host).toBe(url.split('/')[0])
  })
})

describe.runIf(hasOpenssl)('a connection', () => {
  const [publicIp, privateIp] = ['203.0.113.7', '10.96.0.7']
  const name = 'db.shop'
  const noTls = /does not support SSL.*turn TLS on.*sslmode=disable/
  let database: TestDatabase
  let ca: string
  let certificate: Certificate, selfSigned: Certificate
  beforeAll(async () => {
    database = await createTestDatabase()
    const authority = createAuthority()
    ca = readFileSync(authority.path, 'utf8')
    certificate = authority.issue(name)
    selfSigned = authority.selfSigned('127.0.0.1')
    authority.remove()
  })
  afterAll(() => database.drop())

  /** Gives a server of this test a name. Every name leads to loopback, and sockets report that they have reached `ip`. */
  function at(ip: string, server: string | URL, query = ''): string {
    vi.spyOn(dns, 'lookup').mockImplementation(((_name: string, _options: object, done: Function) =>
      setImmediate(() => done(null, [{ address: '127.0.0.1', family: 4 }]))) as never)
    vi.spyOn(Socket.prototype as never, '_getpeername').mockReturnValue({ address: ip } as never)
    return Object.assign(new URL(server), { hostname: name, search: query }).href
  }

  /** Through the pool, and through the session that LISTEN and migrations use. */
  async function connectTo(url: string, text?: string): Promise<string> {
    const db = createNodePostgresDb({ url, ca: text })
    const tries = [runQuery(db, sql`select 1`), db.connectDirect().then((direct) => direct.close())]
    const [pooled, direct] = await Promise.all(tries.map(outcomeOf))
    await db.close()
    expect(direct).toBe(pooled)
    return pooled!
  }

  const outcomeOf = (tried: Promise<unknown>): Promise<string> =>
    tried.then(
      () => 'connected',
      (error: Error) => error.message,
    )

  const optional = ['sslmode=prefer', 'sslmode=allow', 'sslmode=prefer&uselibpqcompat=true']

  it.each(['', ...optional])('with "%s" does without TLS only if the server is private', async (query) => {
    expect(await connectTo(at(publicIp, database.url, query))).toMatch(noTls)
    expect(await connectTo(at(privateIp, database.url, query))).toBe('connected')
    expect(await connectTo(`${database.url}?${query}`)).toBe('connected')
  })

  it.each(['', ...optional])('with "%s" and an authority always verifies', async (query) => {
    const server = await behindTls(database.url, () => certificate)
    const other = await behindTls(database.url, () => selfSigned)
    expect(await connectTo(at(privateIp, database.url, query), ca)).toMatch(noTls)
    expect(await connectTo(at(publicIp, server, query), ca)).toBe('connected')
    expect(await connectTo(at(privateIp, other, query), ca)).toContain("another authority's")
  })

  it('names MILLRACE_DATABASE_CA for an unknown authority, and does not go on unencrypted', async () => {
    const server = await behindTls(database.url, () => certificate)
    expect(await connectTo(at(publicIp, server))).toContain('MILLRACE_DATABASE_CA')
    for (const query of ['sslmode=prefer', 'sslmode=allow'])
      expect(await connectTo(at(privateIp, server, query))).toContain('MILLRACE_DATABASE_CA')
  })

  it('keeps TLS that the address, PGSSLMODE or the defaults of `pg` ask for', async () => {
    expect(await connectTo(at(privateIp, database.url, 'sslmode=require'))).toMatch(noTls)
    vi.spyOn(pg.defaults, 'ssl', 'get').mockReturnValue(true)
    expect(await connectTo(at(privateIp, database.url))).toMatch(noTls)
    vi.restoreAllMocks()
    vi.stubEnv('PGSSLMODE', 'require')
    expect(await connectTo(at(privateIp, database.url))).toMatch(noTls)
    vi.stubEnv('PGSSLMODE', 'disable')
    expect(await connectTo(at(privateIp, database.url), ca)).toMatch(noTls)
    expect(await connectTo(at(publicIp, database.url))).toBe('connected')
    vi.stubEnv('PGSSLMODE', 'prefer')
    expect(await connectTo(database.url)).toBe('connected')
  })

  it('follows the same rules in a command, in a Worker, and beside postgres.js', async () => {
    const migrate = (DATABASE_URL: string) => run(['migrate', '--dry-run'], { env: { DATABASE_URL } })
    expect((await migrate(at(publicIp, database.url))).err).toMatch(noTls)
    expect(await migrate(at(publicIp, database.url, 'sslmode=disable'))).toMatchObject({ code: 0 })

    const inWorker = (url: string) => outcomeOf(runQuery(createWorkerdPostgresDb({ url }), sql`select 1`))
    expect(await inWorker(at(publicIp, database.url))).toMatch(noTls)
    expect(await inWorker(`${database.url}?sslmode=prefer`)).toBe('connected')

    const shared = createPostgresJsDb({ sql: postgres(at(publicIp, database.url), { ssl: 'prefer' }) })
    expect(await outcomeOf(shared.connectDirect())).toMatch(noTls)
  })
})
