import { sql } from 'drizzle-orm'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { sleepFindings } from '../../src/admin/findings/sleep-findings.ts'
import { addressFindings } from '../../src/cli/doctor/address-findings.ts'
import { looksPooled } from '../../src/postgres/db/address/looks-pooled.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { publishEvents } from '../../src/events/streams/publish-events.ts'
import { readSettings } from '../../src/admin/settings/settings.ts'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import { createWebhook } from '../../src/webhooks/registry/create-webhook.ts'
import { deleteWebhook } from '../../src/webhooks/registry/delete-webhook.ts'
import { createSealer } from '../../src/webhooks/sealing/seal.ts'
import { createTestDatabase, type TestDatabase } from '../support/database.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { hasPgBouncer, startPgBouncer } from '../support/pgbouncer.ts'
import { envOf, run } from './support/run.ts'

let server: ApiServer
let empty: TestDatabase
/** Not that of a server which was started in the working folder. */
const dataDir = mkdtempSync(join(tmpdir(), 'millrace-doctor-'))

beforeAll(async () => {
  server = await startApiServer()
  empty = await createTestDatabase()
})
afterAll(async () => {
  await server.close()
  await empty.drop()
  rmSync(dataDir, { recursive: true })
})

interface Report {
  code: number
  /** Level and text by topic; the last of several of one topic. */
  topics: Record<string, { level: string; text: string }>
}

async function doctor(env: Record<string, string> = {}): Promise<Report> {
  const { code, out } = await run(['doctor', '--json'], {
    env: { ...envOf(server), DATABASE_URL: server.databaseUrl, MILLRACE_DATA_DIR: dataDir, ...env },
  })
  const findings = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { topic: string; level: string; text: string })
  return { code, topics: Object.fromEntries(findings.map(({ topic, ...rest }) => [topic, rest])) }
}

const ok = (text: RegExp) => ({ level: 'ok', text: expect.stringMatching(text) })

describe('millrace doctor', () => {
  it('finds everything well where it is', async () => {
    const { code, topics } = await doctor({ MILLRACE_ENCRYPTION_KEY: 'a-key-of-some-length' })
    expect(code).toBe(0)
    expect(topics).toEqual({
      version: ok(/^Postgres \d+/),
      server: ok(/is ready/),
      key: ok(/accepts the key from MILLRACE_KEY/),
      postgres: { level: 'note', text: expect.stringMatching(/^idle_in_transaction_session_timeout is 0/) },
      database: ok(/answers in [\d.]+ ms \(node-postgres\)/),
      pooler: ok(/direct/),
      migrations: ok(/all \d+ applied in schema millrace/),
      privileges: ok(/only roles with a grant/),
      clocks: ok(/\d+ ms (behind|ahead)/),
      wakes: ok(/^listening/),
      installation: ok(/environment not named/),
      offsets: ok(/no webhook or consumer is ahead/),
      sequences: ok(/none is behind/),
      horizon: ok(/no stream is held back/),
      progress: ok(/^no webhook, queue or schedule is stalled/),
      disk: ok(/^the tables take [\d.]+ MB/),
    })
  })

  it('finds secrets that cannot be opened with a wrong key or none, but uses the key of `millrace dev`', async () => {
    const current = 'the key that it was sealed with'
    const sealer = await createSealer({ current })
    const db = createNodePostgresDb({ url: server.databaseUrl })
    const input = { stream: 'sealed', url: 'https://example.com/' }
    const { id } = await createWebhook(db, input, { sealer, policy: { allowInsecure: false } })
    for (const MILLRACE_ENCRYPTION_KEY of ['a-key-of-some-length', '']) {
      const { code, topics } = await doctor({ MILLRACE_ENCRYPTION_KEY })
      const text = expect.stringMatching(/cannot be decrypted: 1/)
      expect([code, topics['encryption']]).toEqual([1, { level: 'fail', text }])
    }
    writeFileSync(join(dataDir, 'encryption-key'), current)
    expect((await doctor()).topics).not.toHaveProperty('encryption')
    rmSync(join(dataDir, 'encryption-key'))
    await deleteWebhook(db, id, { clock: systemClock })
    await db.close()
  })

  it('prints a line for each finding, and never the password of the database', async () => {
    const env = { ...envOf(server), DATABASE_URL: server.databaseUrl, MILLRACE_DATA_DIR: dataDir }
    const { out, err } = await run(['doctor'], { env })
    expect(out).toMatch(/^✓ migrations {4}all/m)
    expect(out).not.toContain('encryption')
    expect(out + err).not.toContain(new URL(server.databaseUrl).password)
  })

  it("W7: asks for the name of production's database, until it has one", async () => {
    const { url, drop } = await createMigratedDatabase()
    onTestFinished(drop)
    const env = { DATABASE_URL: url, MILLRACE_ENVIRONMENT: 'production' }
    const { code, topics } = await doctor(env)
    expect([code, topics.environment?.level]).toEqual([0, 'note'])
    await run(/run `millrace (.*?)`/.exec(topics.environment!.text)![1]!.split(' '), { env })
    const named = (await doctor(env)).topics
    expect([named.environment, named.installation]).toEqual([undefined, ok(/environment production/)])
  })

  it('W6: warns if the target guard is off in a database that is named production', async () => {
    const { url, drop } = await createMigratedDatabase()
    onTestFinished(drop)
    const env = { DATABASE_URL: url, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
    expect((await doctor(env)).topics.targets).toBeUndefined()
    await run(['adopt', '--keep-identity', '--environment', 'production'], { env })
    expect((await doctor(env)).topics.targets).toEqual({
      level: 'warn',
      text: expect.stringContaining('MILLRACE_ALLOWED_TARGETS'),
    })
    expect((await doctor({ DATABASE_URL: url })).topics.targets).toBeUndefined()
  })

  it('W7: fails where the database belongs to another environment', async () => {
    const { code, topics } = await doctor({ MILLRACE_ENVIRONMENT: 'staging' })
    expect(code).toBe(1)
    expect(topics.installation).toMatchObject({
      level: 'fail',
      text: expect.stringContaining('nothing is delivered'),
    })
  })

  it('W7: tells of a server that delivers nothing', async () => {
    const db = createNodePostgresDb({ url: server.databaseUrl })
    const name = (environment: string | null) =>
      runQuery(db, sql`update ${db.tables.installation} set environment = ${environment}::text`)
    await name('staging')
    try {
      expect((await doctor()).topics.server).toMatchObject({
        level: 'fail',
        text: expect.stringContaining('delivery: foreign_environment'),
      })
    } finally {
      await name(null)
      await db.close()
    }
  })

  it('tells a refused key, and a server that is away', async () => {
    expect((await doctor({ MILLRACE_KEY: 'wrong' })).topics.key?.level).toBe('fail')
    const { code, topics } = await doctor({ MILLRACE_URL: 'http://127.0.0.1:9' })
    expect(code).toBe(0)
    expect(topics.server).toMatchObject({
      level: 'warn',
      text: expect.stringContaining("can't reach Millrace"),
    })
  })

  it('says that wakes do not come where listening is switched off', async () => {
    expect((await doctor({ MILLRACE_LISTEN: '0' })).topics.wakes).toMatchObject({
      level: 'warn',
      text: expect.stringMatching(/^polling, so everything is slower: /),
    })
  })

  it.runIf(hasPgBouncer)(
    'tells a pooler that lets no wake through, whatever its address looks like',
    async () => {
      const pooler = await startPgBouncer(server.databaseUrl)
      try {
        const DATABASE_URL = pooler.through(server.databaseUrl)
        const { topics } = await doctor({ DATABASE_URL })
        expect(topics.wakes).toMatchObject({
          level: 'warn',
          text: expect.stringMatching(
            /^polling, .* this is probably a pooler in transaction mode. Set DATABASE_URL_UNPOOLED/,
          ),
        })
        expect(topics.migrations?.level).toBe('ok')
        const both = await doctor({ DATABASE_URL, DATABASE_URL_UNPOOLED: server.databaseUrl })
        expect(both.topics.wakes).toMatchObject(ok(/^listening/))
      } finally {
        await pooler.close()
      }
    },
  )

  it('tells a database that is away, in one finding', async () => {
    const { code, topics } = await doctor({ DATABASE_URL: 'postgres://u:secret@127.0.0.1:9/x' })
    expect(code).toBe(1)
    expect(topics.database).toMatchObject({
      level: 'fail',
      text: expect.stringContaining('(DATABASE_UNAVAILABLE)'),
    })
    expect(JSON.stringify(topics)).not.toContain('secret')
  })

  it('makes no database where there is none', async () => {
    const missing = join(dataDir, 'none')
    const { code, out } = await run(['doctor'], { env: { ...envOf(server), MILLRACE_DATA_DIR: missing } })
    expect(code).toBe(1)
    expect(out).toContain(`DATABASE_URL is not set, and there is no embedded database in ${missing}`)
    expect(existsSync(missing)).toBe(false)
  })

  it('names who holds a stream back', async () => {
    await publishEvents(server.db, 'held', [{ type: 'a', dataText: '1' }])
    await server.db.transaction(async (tx) => {
      await publishEvents(server.db, 'held', [{ type: 'a', dataText: '2' }], { tx: tx.drizzle })
      const { code, topics } = await doctor()
      expect(code).toBe(0)
      expect(topics.horizon).toMatchObject({
        level: 'note',
        text: expect.stringMatching(
          /^stream held is held back by pid \d+ \(\w+, millrace, idle in transaction, for [\d.]+ s\)/,
        ),
      })
    })
  })
})

describe('millrace migrate', () => {
  it('tells what it would do, does it, and then finds nothing to do', async () => {
    const migrate = (...args: string[]) => run(['migrate', ...args], { env: { DATABASE_URL: empty.url } })
    const planned = await migrate('--dry-run')
    expect(planned.code).toBe(0)
    expect(planned.out).toMatch(
      /^would apply 0000_baseline\n[^]*\d+ of \d+ migrations are missing in schema millrace/,
    )
    expect((await doctor({ DATABASE_URL: empty.url })).topics.migrations).toMatchObject({
      level: 'fail',
      text: expect.stringContaining('run `millrace migrate`'),
    })
    expect((await migrate()).out).toMatch(/^applied 0000_baseline\n[^]*✓ \d+ of \d+ migrations were applied/)
    expect((await migrate()).out).toMatch(/^✓ schema millrace is up to date \(\d+ migrations\)/)
  })

  it('leaves functions to doctor that somebody has changed', async () => {
    const db = createNodePostgresDb({ url: empty.url })
    await runQuery(db, sql`alter function millrace.append security invoker`)
    expect((await doctor({ DATABASE_URL: empty.url })).topics.migrations).toEqual({
      level: 'fail',
      text: 'function append in schema millrace: changed since the migrations created it',
    })
    await runQuery(db, sql`alter function millrace.append security definer`)
    await db.close()
    expect((await doctor({ DATABASE_URL: empty.url })).topics.migrations?.level).toBe('ok')
  })

  it('closes functions that doctor finds open to every role', async () => {
    const db = createNodePostgresDb({ url: empty.url })
    await runQuery(db, sql`grant execute on function millrace.append to public`).finally(() => db.close())
    expect(await doctor({ DATABASE_URL: empty.url })).toMatchObject({
      code: 1,
      topics: {
        privileges: { level: 'fail', text: expect.stringContaining('append. Run `millrace migrate`') },
      },
    })
    await run(['migrate'], { env: { DATABASE_URL: empty.url } })
    expect((await doctor({ DATABASE_URL: empty.url })).topics.privileges?.level).toBe('ok')
  })

  it('finds, as doctor and grants do, that a table has gone', async () => {
    const db = createNodePostgresDb({ url: empty.url })
    await runQuery(db, sql`alter table millrace.dedupe_keys rename to x`)
    await db.close()
    const text = 'schema "millrace" lacks the table dedupe_keys, which the migrations have made'
    expect((await doctor({ DATABASE_URL: empty.url })).topics.migrations).toMatchObject({
      level: 'fail',
      text: expect.stringContaining(text) as string,
    })
    for (const args of [['migrate'], ['migrate', '--dry-run'], ['grants', '--check']]) {
      const { code, out, err } = await run(args, { env: { DATABASE_URL: empty.url } })
      expect([code, out]).toEqual([1, ''])
      expect(err).toContain(text)
      expect(err).toContain('(NOT_MIGRATED)')
    }
  })

  it('fails in one line where there is no database', async () => {
    const { code, out, err } = await run(['migrate'], { env: { DATABASE_URL: 'mysql://a' } })
    expect([code, out]).toEqual([1, ''])
    expect(err).toMatch(/^millrace: DATABASE_URL must begin with postgres:\/\/ .*\(INVALID_SETTING\)\n$/)
  })
})

describe('what an address tells', () => {
  it('is whether it looks like a pooler', () => {
    const pooled = [
      'ep-a-1-pooler.eu.aws.neon.tech',
      'aws-0-eu.pooler.supabase.com',
      'db:6543',
      'pgbouncer',
      'a:6432',
    ]
    const direct = ['ep-a-1.eu.aws.neon.tech', 'localhost:5432', 'db.poolers.example']
    expect(pooled.filter((host) => !looksPooled(`postgres://u:p@${host}/d`))).toEqual([])
    expect(direct.filter((host) => looksPooled(`postgres://u:p@${host}/d`))).toEqual([])
  })

  it("is that Supabase's session mode can replace the direct address", () => {
    const at = (port: string): string => `postgres://u:p@aws-0-eu.pooler.supabase.com${port}/d`
    const found = (DATABASE_URL: string, DATABASE_URL_UNPOOLED = ''): unknown =>
      addressFindings(readSettings({ DATABASE_URL, DATABASE_URL_UNPOOLED }))[0]
    for (const finding of [found(at('')), found(at(':5432')), found(at(':6543'), at(':5432'))])
      expect(finding).toMatchObject(ok(/session mode/))
    for (const finding of [found(at(':6543')), found(at(':5432'), at(':6543'))])
      expect(finding).toMatchObject({ level: 'warn', text: expect.stringContaining('port 5432') })
  })

  it("is that functions should use Supabase's transaction mode", () => {
    const advice = (port: number): string | undefined =>
      addressFindings(
        readSettings({ DATABASE_URL: `postgres://u:p@aws-0-eu.pooler.supabase.com:${port}/d` }),
      )[1]?.text
    expect([5432, 6543].map(advice)).toEqual([expect.stringContaining('use port 6543'), undefined])
  })

  it('is that a forwarder starts Neon again unless it sleeps', () => {
    const note = (MILLRACE_SLEEP: string): string | undefined =>
      addressFindings(readSettings({ DATABASE_URL: 'postgres://u:p@ep-a.x.neon.tech/d', MILLRACE_SLEEP }))[1]
        ?.text
    expect(note('0')).toContain('starts it again: set MILLRACE_SLEEP=1')
    expect(note('1')).toContain('lets it sleep')
  })

  it("is what uses up Neon's free plan, by the way that an app runs", () => {
    const DATABASE_URL = 'postgres://u:p@ep-a.x.neon.tech/d'
    const warning = (advice: RegExp) => [{ level: 'warn', text: expect.stringMatching(advice) }]
    const [awake, sleeping] = [
      readSettings({ DATABASE_URL }),
      readSettings({ DATABASE_URL, MILLRACE_SLEEP: '1' }),
    ]
    expect(sleepFindings(sleeping, 'cron')).toMatchObject(warning(/400 hours.*\*\/15.*15 minutes late/))
    expect(sleepFindings(awake, 'workers')).toMatchObject(warning(/MILLRACE_SLEEP=1.*400 hours/))
    expect(sleepFindings(sleeping, 'workers')).toMatchObject([{ level: 'ok' }])
    expect(sleepFindings(awake, 'queue')).toEqual([])
    expect(sleepFindings(readSettings({ DATABASE_URL: 'postgres://u:p@db/d' }), 'cron')).toEqual([])
  })

  it('is a warning for a pooler without a direct address, and a note for Neon', () => {
    const levels = (DATABASE_URL: string, DATABASE_URL_UNPOOLED = ''): string[] =>
      addressFindings(readSettings({ DATABASE_URL, DATABASE_URL_UNPOOLED })).map(
        ({ topic, level }) => `${topic} ${level}`,
      )
    expect(levels('postgres://u:p@db:6543/d')).toEqual(['pooler warn'])
    expect(levels('postgres://u:p@db:6543/d', 'postgres://u:p@db/d')).toEqual(['pooler ok'])
    expect(levels('postgres://u:p@ep-a-pooler.x.neon.tech/d')).toEqual(['pooler ok', 'sleep note'])
  })
})
