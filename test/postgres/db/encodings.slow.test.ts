import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { giveUp } from '../../../src/work/steps/give-up.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { findByKey } from '../../../src/events/streams/find-by-key.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { changedRoutines } from '../../../src/postgres/db/migrate/changed-routines.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createRejections } from '../../../src/webhooks/inbound/rejections.ts'
import { buryMessage } from '../../../src/work/node-ts-bus/failure.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { noteFailure } from '../../../src/work/schedules/note-failure.ts'
import { FinalChunks } from '../../../src/work/steps/final-chunks.ts'
import { appWith, call, rootKey } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { createEncodedDatabase, type TestDatabase } from '../../support/database.ts'
import { extent } from '../../support/extent.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { restore } from '../../upgrade/old-databases/support/fixture.ts'
import type { Format } from '../../upgrade/old-databases/support/releases.ts'
import { databaseOfTest, query } from './support/drizzle-kit.ts'

const files = await readMigrationFiles()
const text = 'für ← 😀'
const inLatin = 'für \\u{2190} \\u{1f600}'
/** How each encoding stores that text. */
const stored = {
  LATIN1: inLatin,
  SQL_ASCII: text,
  WIN1252: inLatin,
  WIN1251: 'f\\u{fc}r \\u{2190} \\u{1f600}',
  EUC_JP: inLatin,
}
const encodings = Object.keys(stored) as (keyof typeof stored)[]

describe.each(extent(encodings.slice(0, 3), encodings))('a database in %s', (encoding) => {
  const error = expect.stringContaining(stored[encoding])
  let database: TestDatabase
  let db: Db
  beforeAll(async () => {
    database = await createEncodedDatabase(encoding)
    await migrateDatabase(database.url)
    db = createNodePostgresDb({ url: database.url })
  })
  afterAll(() => db.close().then(database.drop))
  const newApp = () => appWith({ DATABASE_URL: database.url, MILLRACE_ROOT_KEY: rootKey })
  const column = async (select: string) => (await query(database.url, select)).flatMap(Object.values)
  const fail = (): never => {
    throw new Error(text)
  }

  it('passes `doctor`, which finds no changed function and recommends UTF8', async () => {
    const { out } = await run(['doctor', '--json'], { env: { DATABASE_URL: database.url } })
    expect(out).toMatch(/"level":"ok","topic":"migrations"/)
    expect(out).toMatch(new RegExp(`"note".*server_encoding is ${encoding}.*UTF8 is recommended`))
  })

  it('finds events by a part of their key', async () => {
    const key = encoding === 'WIN1251' ? 'Жук_1042' : 'Müller_Haÿ_1042'
    // EUC_JP has no non-breaking space
    const space = encoding === 'EUC_JP' ? ' ' : '\u00a0'
    await createMillrace({ db })
      .stream('orders')
      .publishMany([key, `${key}1`].map((one) => ({ type: 'placed', key: one, data: 1 })))
    for (const typed of [
      '#1042',
      key.replace('_1042', '1042'),
      `${key.slice(0, -5)}${space}\t1042`,
      key.toLowerCase().replaceAll('_', ' '),
    ])
      expect(await findByKey(db, typed, null)).toMatchObject({ events: [{ key }] })
  })

  it('applies filters in SQL', async () => {
    const selects = (data: string) =>
      `millrace.selects_event(null, '{"data":{"to":["a"]}}', 'sent', null, '${data}')`
    expect(await column(`select ${selects('{"to":"a"}')} as a, ${selects('{"to":"b"}')} as b`)).toEqual([
      true,
      false,
    ])
  })

  it('stores the errors and logs of runs, steps and consumers, and refuses data instead of changing it', async () => {
    const app = newApp()
    const once = { maxAttempts: 1 }
    const on = app.stream('mails').on('sent')
    const throws = app.job('throws', { maxAttempts: 2, backoff: { baseMs: 1 } }, ({ log }) => {
      log.info(text)
      fail()
    })
    const givesUp = app.job('gives-up', {}, () => Promise.reject(giveUp(text)))
    const inStep = app.job('in-step', once, ({ step }) => step.run('send', fail))
    const calls = app.job('calls', once, ({ step }) => step.call('child', givesUp, null))
    const logs = app.job('logs', once, ({ step, log }) => step.transaction('write', () => log.info(text)))
    const returns = app.job('returns', {}, ({ data }) => (data === 1 ? text : 'plain'))
    const stepReturns = app.job('step-returns', {}, ({ step }) => step.run('read', () => text))
    app.job('chooses', { on, runOptions: fail }, () => {})
    app.consumer('report', { on }, fail)
    const ids = new Map<string, number>()
    for (const job of [throws, inStep, calls, logs, returns, stepReturns])
      ids.set(job.name, (await job.send(1)).id)
    await returns.send(2)
    await app.start()
    await app.stream('mails').publish({ type: 'sent', data: 1 })

    const failed = (job: string) => ({ job, state: 'failed', error, result: null })
    const refusal = expect.stringContaining(`has no equivalent in encoding "${encoding}"`)
    const ofData = (job: string) =>
      encoding === 'SQL_ASCII'
        ? { job, state: 'succeeded', error: null, result: text }
        : { ...failed(job), error: refusal }
    await expect
      .poll(() =>
        query(database.url, 'select job, state, error, result from millrace.job_runs order by job, id'),
      )
      .toEqual([
        ...['calls', 'chooses', 'gives-up', 'in-step'].map(failed),
        { job: 'logs', state: 'succeeded', error: null, result: null },
        ofData('returns'),
        { job: 'returns', state: 'succeeded', error: null, result: 'plain' },
        ofData('step-returns'),
        failed('throws'),
      ])
    await expect
      .poll(() => column(`select failure ->> 'error' from millrace.job_triggers where consumer = 'report'`))
      .toEqual([error])
    const entries = (job: string) =>
      column(`select data from millrace.run_entries where run_id = ${ids.get(job)} order by kind, position`)
    const [attempt, line] = [{ error: { message: stored[encoding] } }, { message: stored[encoding] }]
    expect(await entries('throws')).toMatchObject([attempt, attempt, line, line])
    expect(await entries('logs')).toMatchObject([{ message: text }])
  })

  it('stores the errors of schedules, sources and the bus', async () => {
    const store = createMillrace({ db })
    const failure = new MillraceError('UNSUPPORTED_MEDIA_TYPE', text)
    await store.schedules.put('daily', {
      cron: '0 0 * * *',
      target: { kind: 'queue', name: 'daily' },
      data: 1,
    })
    const [schedule] = await query(database.url, 'select name, revision from millrace.schedules')
    await noteFailure(db, schedule, failure)
    await column(
      `insert into millrace.sources (name, provider, stream, sealed) values ('shop', 'github', 'shop', 'x')`,
    )
    const rejections = createRejections(db, 'shop', createSystemPorts(silentLog))
    rejections.add(failure)
    await rejections.save()
    await store.queue('bus').send({ data: 1 })
    await buryMessage(db, 'bus', (await claimMessages(db, 'bus')).messages[0]!, {
      reason: text,
      now: new Date(),
    })
    expect(
      await column(`select last_error from millrace.schedules union all select detail from millrace.source_rejections
        union all select reason from millrace.dead_letters where headers ->> 'failure' is not null`),
    ).toEqual([error, error, error])
  })

  it('cuts no character in half', async () => {
    const app = newApp()
    const letter = encoding === 'WIN1251' ? 'ж' : 'ü'
    const long = `a${letter.repeat(600)}b`
    const job = app.job('long', { maxAttempts: 1 }, async ({ step, emit }) => {
      await emit(long)
      await step.run('send', () => Promise.reject(new Error(long)))
    })
    const { id } = await job.send(1)
    await app.start()
    await expect
      .poll(() => column(`select state from millrace.job_runs where id = ${id}`))
      .toEqual(['failed'])
    for (const path of [
      '/v1/jobs/long/failures',
      `/v1/jobs/long/runs/${id}`,
      `/v1/jobs/long/runs/${id}/steps`,
    ])
      expect([path, await (await call(app, path)).text()]).toEqual([path, expect.stringContaining(letter)])
    const [output] = await column(`select millrace.describe_output(${id})::json`)
    expect(new FinalChunks(output.excerpts).take(JSON.stringify(long))).toBe(true)
  })
})

it.for(extent<Format[]>([8], [1, 8, 9]))('upgrades format %i in LATIN1', async (format) => {
  const db = createNodePostgresDb({ url: await databaseOfTest(() => createEncodedDatabase('LATIN1')) })
  onTestFinished(() => db.close())
  // no such installation has the fixture's coffee cup
  async function connectDirect() {
    const connection = await db.connectDirect()
    return { ...connection, execute: (script: string) => connection.execute(script.replaceAll('☕', 'ç')) }
  }
  await restore({ ...db, connectDirect }, format)
  await migrate(db, { files })
  await assertMigrated(db, files)
  expect(await changedRoutines(db, files)).toEqual([])
})
