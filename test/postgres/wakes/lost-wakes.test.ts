import pg from 'pg'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { Waker } from '../../../src/base/ports/waker.ts'
import { ensureQueue } from '../../../src/work/queues/queue-settings.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { bindQueue, publishToTopic } from '../../../src/work/queues/topics.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createNotifier, type Notifier } from '../../../src/postgres/wakes/notifier.ts'
import { createDrivenClock, type DrivenClock } from '../../support/clock.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { eventually } from '../contract/support/eventually.ts'

let database: TestDatabase
let admin: pg.Client
let db: Db
let notifier: Notifier
let clock: DrivenClock
beforeEach(async () => {
  database = await createMigratedDatabase()
  admin = new pg.Client(database.url)
  await admin.connect()
  db = createNodePostgresDb({ url: database.url })
  clock = createDrivenClock()
  notifier = createNotifier({
    connect: (signal) => db.connectDirect({ signal }),
    schema: 'millrace',
    ports: { ...createSystemPorts(), clock },
  })
  notifier.start()
  await notifier.waitFor('listening')
})
afterEach(async () => {
  await notifier.close()
  await db.close()
  await admin.end()
  await database.drop()
})

/** Each session ends where it would notify, which is after its commit. */
async function endBeforeWaking(call: () => Promise<unknown>): Promise<void> {
  const { rows } = await admin.query<{ source: string }>(
    `select pg_get_functiondef(p.oid) as source from pg_proc p
      where pronamespace = 'millrace'::regnamespace and proname in ('wake_stream', 'wake_queue')`,
  )
  for (const { source } of rows)
    await admin.query(source.replace(/^BEGIN$/m, 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid());'))
  await expect(call()).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
  for (const { source } of rows) await admin.query(source)
}

const message = { dataText: '1', dedupeKey: 'once' }

describe.each([
  [
    'publish',
    async () => {
      const made = `insert into millrace.streams (name) values ('s') returning id`
      return (await admin.query<{ id: number }>(made)).rows[0]!.id
    },
    's',
    () => publishEvents(db, 's', [{ type: 'a', dataText: '1' }], { idempotencyKey: 'once' }),
  ],
  ['send', () => ensureQueue(db, 'q'), 'q', () => sendMessages(db, 'q', [message])],
  [
    'publish to a topic',
    async () => {
      await bindQueue(db, { topic: 't', queue: 'q' })
      return ensureQueue(db, 'q')
    },
    'q',
    () => publishToTopic(db, 't', [message]),
  ],
] as const)('a %s whose session ends between its commit and its wake', (_name, prepare, kind, call) => {
  let waker: Waker
  const isWoken = async () => (await waker.wait({ dueInMs: 0 })) === 'woken'
  beforeEach(async () => {
    const number = await prepare()
    waker = notifier.attach(`${kind}${number}`)
  })

  it('N5: wakes when it is repeated', async () => {
    await endBeforeWaking(call)
    expect(await isWoken()).toBe(false)
    await call()
    await eventually(async () => expect(await isWoken()).toBe(true))
  })

  it('N5: is found within a minute though nobody repeats it, and then nothing is looked for any more', async () => {
    await endBeforeWaking(call)
    await eventually(() => expect(clock.pending()).toBe(1))
    expect(await isWoken()).toBe(false)
    await clock.advance(60_000)
    expect(await isWoken()).toBe(true)
    await clock.advance(60_000)
    expect(clock.pending()).toBe(0)
  })
})
