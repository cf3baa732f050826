import { readFileSync } from 'node:fs'
import { sql } from 'drizzle-orm'
import postgres from 'postgres'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { connectionAdvice } from '../../../src/postgres/db/address/connection-advice.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createPostgresJsDb } from '../../../src/postgres/db/drivers/postgres-js.ts'
import { createWorkerdPostgresDb } from '../../../src/postgres/db/drivers/workerd-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createEdge } from '../../../src/runtime/edge/node-edge.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { run } from '../../cli/support/run.ts'
import { behindTls } from '../../support/behind-tls.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { folderWith, type Files } from '../../support/folder-with.ts'
import { createAuthority, hasOpenssl, type Certificate } from '../../webhooks/support/certificates.ts'

it("names a file's encoding as a cause, because Node ignores a certificate in UTF-16", () => {
  expect(connectionAdvice({ code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' })).toContain('not PEM in UTF-8')
})

describe.runIf(hasOpenssl)('a private authority as text', () => {
  let database: TestDatabase
  let ca: string, other: string
  let right: Certificate, ofOtherHost: Certificate
  beforeAll(async () => {
    database = await createTestDatabase()
    const [own, foreign] = [createAuthority(), createAuthority()]
    ca = readFileSync(own.path, 'utf8')
    other = foreign.selfSigned('127.0.0.1').cert.toString()
    right = own.issue('127.0.0.1')
    ofOtherHost = own.issue('127.0.0.2')
    for (const authority of [own, foreign]) authority.remove()
  })
  afterAll(() => database.drop())

  const read = (MILLRACE_DATABASE_CA: string): string | null =>
    readSettings({ MILLRACE_DATABASE_CA }).databaseCa

  async function connectTo(url: string, text: string): Promise<string> {
    const db = createNodePostgresDb({ url, ca: text })
    const tries = [runQuery(db, sql`select 1`), db.connectDirect().then((direct) => direct.close())]
    const results = await Promise.allSettled(tries)
    await db.close()
    expect(results[1]!.status).toBe(results[0]!.status)
    return results[0]!.status === 'rejected' ? (results[0]!.reason as Error).message : 'connected'
  }

  it.each<[string, (pem: string) => string]>([
    ['line breaks', (pem) => pem],
    ['CRLF', (pem) => pem.replaceAll('\n', '\r\n')],
    ['escapes', (pem) => JSON.stringify(pem.replaceAll('\n', '\r\n'))],
    ['double escapes', (pem) => JSON.stringify(JSON.stringify(pem))],
    ['spaces', (pem) => pem.replaceAll('\n', ' ')],
    ['nothing between the lines', (pem) => pem.replaceAll('\n', '')],
    ['comments', (pem) => `# The provider's root\n${pem}\nsubject=CN`],
    ['base64 around it', btoa],
  ])('is read with %s', (_, paste) => {
    expect(read(paste(other + ca))).toBe(other + ca)
  })

  it('is refused if it is a path, or if a line is missing', () => {
    expect(() => read('./prod-ca-2021.crt')).toThrow('MILLRACE_DATABASE_CA must hold the text')
    const lines = ca.trim().split('\n')
    for (const broken of [lines.slice(0, 1), lines.slice(0, -1), lines.toSpliced(2, 1)])
      expect(() => read(other + broken.join('\n'))).toThrow('has an incomplete certificate')
  })

  it('is checked as the address asks, in the pool and in a direct connection', async () => {
    let certificate = right
    const url = await behindTls(database.url, () => certificate)
    expect(await connectTo(`${url}?sslmode=require`, other + ca)).toBe('connected')
    expect(await connectTo(`${url}?sslrootcert=missing.pem`, ca)).toBe('connected')
    expect(await connectTo(`${url}?sslmode=require`, other)).toContain("another authority's")
    expect(await connectTo(`${url}?sslrootcert=system`, ca)).toContain('private authority')
    expect(await connectTo(`${url}?sslmode=require`, 'ca.pem')).toContain('ca must hold the text')
    expect(await connectTo(`${url}?sslmode=no-verify`, other)).toBe('connected')
    expect(await connectTo(database.url, ca)).toBe('connected')
    certificate = ofOtherHost
    expect(await connectTo(`${url}?sslmode=require`, ca)).toContain('use the host that the certificate names')
    const anyHost = `${url}?uselibpqcompat=true&sslmode=verify-ca`
    expect(await connectTo(anyHost, ca)).toBe('connected')
    expect(await connectTo(anyHost, other)).toContain("another authority's")
  })

  it.each(['\n', '\r\n', '\r'])('can also be a file whose lines end with %j', async (end) => {
    const folder = folderWith({
      'own.pem': ca.replaceAll('\n', end),
      'other.pem': other.replaceAll('\n', end),
    })
    const url = `${await behindTls(database.url, () => right)}?sslrootcert=${folder}`
    expect(await connectTo(`${url}/own.pem`, '')).toBe('connected')
    expect(await connectTo(`${url}/other.pem`, '')).toContain("another authority's")
  })

  it('reaches commands, apps, functions and the direct connection of postgres.js', async () => {
    const url = `${await behindTls(database.url, () => right)}?sslmode=require`
    const env = { DATABASE_URL: url, MILLRACE_DATABASE_CA: ca.replaceAll('\n', ' ') }
    expect(await run(['migrate', '--deploy'], { env: { ...env, VERCEL: '1' } })).toMatchObject({ code: 0 })

    const ofFunction = createEdge(createSystemPorts(silentLog)).db(env)
    expect(await runQuery(ofFunction, sql`select 1 as one`)).toEqual([{ one: 1 }])

    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
    onTestFinished(() => void vi.unstubAllEnvs())
    const app = defineApp({ log: silentLog })
    onTestFinished(() => app.close())
    expect(await runQuery(app.store.db, sql`select 1 as one`)).toEqual([{ one: 1 }])

    const shared = createPostgresJsDb({ sql: postgres(database.url), directUrl: url, ca })
    await (await shared.connectDirect()).close()
  })

  it('is refused in a Worker, which would not use it', async () => {
    const db = createWorkerdPostgresDb({ url: `${database.url}?sslmode=require`, ca })
    await expect(runQuery(db, sql`select 1`)).rejects.toThrow('use Hyperdrive')
  })

  describe('in a build whose address names a file', () => {
    const build = (env: Record<string, string>, files: Files = {}, query = 'sslrootcert=certs/ca.pem') =>
      run(['migrate', '--deploy'], {
        env: { DATABASE_URL: `postgres://u:p@127.0.0.1:9/db?${query}`, ...env },
        cwd: folderWith({ 'certs/ca.pem': ca, 'node_modules/a/a.js': 'includeFiles', ...files }),
      })

    it.each<Record<string, string>>([{ VERCEL: '1' }, { NETLIFY: 'true' }])('fails with %o', async (env) => {
      const { code, err } = await build(env)
      expect(code).not.toBe(0)
      expect(err).toMatch(/won't put into your functions.*MILLRACE_DATABASE_CA/s)
    })

    it('fails for the key of a client, also beside the text', async () => {
      const { err } = await build(
        { VERCEL: '1', MILLRACE_DATABASE_CA: ca },
        {},
        'sslmode=require&sslkey=a.key',
      )
      expect(err).toMatch(/sslkey=a.key.*includeFiles/s)
    })

    it.each<[Files, string?]>([
      [{ 'next.config.ts': 'export default { outputFileTracingIncludes }' }],
      [{ 'src/db.ts': "readFileSync('certs/ca.pem')" }],
      [{}, 'sslrootcert=/etc/missing/ca.pem'],
    ])('warns if the functions may have it: %o', async (files, query) => {
      const { out, err } = await build({ VERCEL: '1' }, files, query)
      expect(out).toMatch(/warning.*your functions need, too/)
      expect(err).not.toContain('your functions')
    })

    it('says nothing elsewhere, or if the text replaces the file', async () => {
      for (const { out, err } of [await build({}), await build({ VERCEL: '1', MILLRACE_DATABASE_CA: ca })])
        expect(out + err).not.toContain('your functions')
    })
  })
})
