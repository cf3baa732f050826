import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { readOwner } from '../../../src/postgres/db/environment.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { reviewedAfter } from '../../../src/postgres/db/migrate/review/review.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { checkDatabase } from '../../../src/server/http/handlers/health.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { run, type CommandResult } from '../../cli/support/run.ts'
import { copyDatabase, createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { startProcess } from '../../support/start-process.ts'
import { createOriginal, drainOnce, openFor, production, type Original } from './support/original.ts'

const ports = createSystemPorts(silentLog)
const files = await readMigrationFiles()

let receiver: Receiver
let original: Original
beforeAll(async () => {
  receiver = await startReceiver()
  original = await createOriginal(receiver)
})
afterAll(async () => {
  await original.database.drop()
  await receiver.close()
})

async function copyOf({ url }: Pick<TestDatabase, 'url'>, environment = production) {
  const copy = await copyDatabase(url)
  const db = openFor(copy, environment)
  onTestFinished(() => db.close().finally(() => copy.drop()))
  const env = { DATABASE_URL: copy.url, MILLRACE_ENVIRONMENT: environment, MILLRACE_URL: receiver.url }
  const command = (...words: string[]): Promise<CommandResult> => run(words, { env })
  return { url: copy.url, db, env, command }
}

const problemOf = async (db: Db): Promise<string | null> => (await readOwner(db)).problem

describe("a copy of a named database, with the original's settings", () => {
  const advice =
    /If it is a copy, run `millrace adopt --environment staging`.*`millrace adopt --keep-identity`/

  it('W7: sends no webhook and runs no job, and every check says why', async () => {
    const { db, env, command } = await copyOf(original.database)
    const sent = receiver.requests.length
    expect(await drainOnce(db)).toMatchObject({
      webhooks: 0,
      foreignEnvironment: { environment: production },
    })
    expect(receiver.requests).toHaveLength(sent)
    expect(await tickSchedules(db, ports)).toMatchObject({ role: 'foreign', fired: 0 })
    await expect(claimMessages(db, 'overdue')).rejects.toMatchObject({ code: 'WRONG_ENVIRONMENT' })
    await expect(startProcess(env, { ports })).rejects.toThrow(advice)
    expect(await checkDatabase(db)).toMatchObject({ ready: false, delivery: 'foreign_environment' })
    expect(await command('doctor', '--json')).toMatchObject({ code: 1, out: expect.stringMatching(advice) })
    expect(await command('migrate', '--deploy')).toMatchObject({
      code: 78,
      err: expect.stringMatching(advice),
    })
  })

  it('W7: only keeps the name with --keep-identity, and then goes on as the original', async () => {
    const { db, command } = await copyOf(original.database)
    expect((await command('adopt')).err).toMatch(/another name.*--keep-identity/)
    expect(await command('migrate')).toMatchObject({ code: 0 })
    expect((await command('adopt', '--keep-identity')).out).toMatch(/as before/)
    expect(await command('migrate', '--deploy')).toMatchObject({ code: 0 })
    expect((await drainOnce(db)).webhooks).toBeGreaterThan(0)
  })
})

it("W7: a preview's branch deploys, and works once it is adopted, also if its parent is another preview's", async () => {
  let parent: { url: string } = original.database
  for (let generation = 0; generation < 2; generation++) {
    const { db, url, command } = await copyOf(parent, 'preview')
    expect(await command('migrate', '--deploy')).toMatchObject({
      code: 0,
      out: expect.stringContaining('run `millrace adopt --environment preview`'),
    })
    await adoptEnvironment(db, {})
    expect(await problemOf(db)).toBeNull()
    await db.close()
    parent = { url }
  }
})

describe('the upgrade of a named database', () => {
  let old: TestDatabase
  beforeAll(async () => {
    old = await createTestDatabase()
    const db = openFor(old, production)
    await migrate(db, { files: files.filter(({ name }) => name <= reviewedAfter), environment: production })
    await db.close()
  })
  afterAll(() => old.drop())

  /** Returns what the dry run has said about the database. */
  async function upgrade(db: Db): Promise<string> {
    const lines: string[] = []
    await migrate(db, { files, dryRun: true, onReview: (line) => lines.push(line) })
    await migrate(db, { files })
    return lines.filter((line) => line.startsWith('the database "production"')).join()
  }

  it.each([
    ['migrated', sql`select millrace.continue_offsets(true)`],
    ['published', sql`select millrace.publish_event('orders', 'paid', '1')`],
    ['sent', sql`select millrace.send_message('mail', '1')`],
    [
      'worked',
      sql`select millrace.note_worker('{"name":"drain:a","version":"0.9.0","jobs":[]}', 'production')`,
    ],
  ])('W7: keeps it working if it has moved, and somebody has %s there', async (_use, statement) => {
    const { db } = await copyOf(old)
    await db.drizzle.execute(statement)
    expect(await upgrade(db)).toContain('goes on working as the original')
    expect(await problemOf(db)).toBeNull()
  })

  it('W7: does not make a fresh copy the original', async () => {
    const { db } = await copyOf(old)
    expect(await upgrade(db)).toContain('sends no webhook and runs no job')
    expect(await problemOf(db)).toContain('is a copy')
  })

  it('W7: keeps it working where it was named, and says what a move needs', async () => {
    const db = openFor(old, production)
    onTestFinished(() => db.close())
    expect(await upgrade(db)).toMatch(/goes on working here.*--keep-identity/)
    expect(await problemOf(db)).toBeNull()
  })
})
