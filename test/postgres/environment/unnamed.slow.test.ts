import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { readOwner } from '../../../src/postgres/db/environment.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { resumeWebhook } from '../../../src/webhooks/registry/set-state.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { startProcess } from '../../support/start-process.ts'
import { canDump, dumpAndRestore, waysToCopy } from './support/copies.ts'
import { createOriginal, drainOnce, openFor, type Original } from './support/original.ts'

const ports = createSystemPorts()

let receiver: Receiver
let original: Original
beforeAll(async () => {
  receiver = await startReceiver()
  original = await createOriginal(receiver, null)
})
afterAll(async () => {
  await original.database.drop()
  await receiver.close()
})

describe.each(await waysToCopy())('%s, where nobody has named an environment', (_way, copy) => {
  let database: TestDatabase
  let db: Db
  beforeAll(async () => {
    database = await copy(original.database.url)
    db = openFor(database, null)
  })
  afterAll(async () => {
    await db.close()
    await database.drop()
  })

  it('W7: delivers, fires, claims and removes nothing, and says which command to run', async () => {
    const sent = receiver.requests.length
    expect(await drainOnce(db)).toMatchObject({ webhooks: 0, foreignEnvironment: { environment: null } })
    expect(receiver.requests).toHaveLength(sent)
    expect(await tickSchedules(db, ports)).toMatchObject({ role: 'foreign', fired: 0 })
    await expect(claimMessages(db, 'overdue')).rejects.toMatchObject({ code: 'WRONG_ENVIRONMENT' })
    expect(await sweepQueues(db)).toMatchObject({ released: 0, died: 0, removed: 0 })
    expect(await runRetention(db, ports)).toMatchObject({ deleted: 0 })
    const starting = startProcess({ DATABASE_URL: database.url }, { ports })
    await expect(starting).rejects.toMatchObject({
      code: 'WRONG_ENVIRONMENT',
      message: expect.stringMatching(/is a copy.*`millrace adopt`/),
    })
  })

  it('W7: works once it is adopted, without a name as before', async () => {
    const { before, after } = await adoptEnvironment(db, {})
    expect([before.environment, after.environment]).toEqual([null, null])
    await resumeWebhook(db, original.retrying.id)
    // its retry may be due in a moment only
    await expect.poll(async () => (await drainOnce(db)).webhooks).toBeGreaterThan(0)
    await expect(adoptEnvironment(db, {})).rejects.toMatchObject({ code: 'CONFLICT' })
  })
})

it('W7: an original without a name is production, and nothing else', async () => {
  const problemFor = async (environment: string | null): Promise<string | null> => {
    const db = openFor(original.database, environment)
    return (await readOwner(db).finally(() => db.close())).problem
  }
  expect(await problemFor(null)).toBeNull()
  expect(await problemFor('production')).toBeNull()
  expect(await problemFor('preview')).toContain('MILLRACE_ENVIRONMENT is "preview"')
})

it('W7: a Neon branch is told by its id, though a branch has the same server and number as its parent', async () => {
  const database = await createTestDatabase()
  const problemIn = async (branch: string): Promise<string | null> => {
    const name = new URL(database.url).pathname.slice(1)
    const db = openFor(database, null)
    await db.drizzle.execute(`alter database ${name} set neon.branch_id to '${branch}'`)
    await db.close()
    const session = openFor(database, null)
    await migrate(session, { files: await readMigrationFiles() })
    return (await readOwner(session).finally(() => session.close())).problem
  }
  expect(await problemIn('br-parent')).toBeNull()
  expect(await problemIn('br-child')).toContain('is a copy')
  expect(await problemIn('br-parent')).toBeNull()
  await database.drop()
})

it.runIf(await canDump())('W7: a dump is a copy on a server that was made from the same image', async () => {
  const database = await dumpAndRestore(original.database.url)
  const db = openFor(database, null)
  // there, the system identifier and the database's OID are the original's
  await db.drizzle.execute(`update millrace.installation set database_identity = millrace.database_identity();
    update millrace.ancestry set database_identity = millrace.database_identity()`)
  await migrate(db, { files: await readMigrationFiles() })
  expect(await drainOnce(db)).toMatchObject({ webhooks: 0, foreignEnvironment: { environment: null } })
  expect((await readOwner(db)).problem).toMatch(/is a copy, or was moved.*--keep-identity/)
  await adoptEnvironment(db, { keepIdentity: true })
  await db.drizzle.execute('vacuum full millrace.ancestry, millrace.installation')
  expect((await readOwner(db)).problem).toBeNull()
  await db.close()
  await database.drop()
})

it('W7: an original that was moved goes on as it was with --keep-identity', async () => {
  const [[, copy] = expect.unreachable()] = await waysToCopy()
  const moved = await copy(original.database.url)
  const db = openFor(moved, null)
  const { before, after, webhooksPaused } = await adoptEnvironment(db, { keepIdentity: true })
  expect(after).toEqual(before)
  expect(webhooksPaused).toBe(0)
  expect((await readOwner(db)).problem).toBeNull()
  await db.close()
  await moved.drop()
})
