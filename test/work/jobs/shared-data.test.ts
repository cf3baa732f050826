import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { readRunText } from '../../../src/server/http/job-lists/run-details.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { routeEvents } from '../../../src/work/jobs/route-events.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { getMessage, peekMessages } from '../../../src/work/queues/peek-messages.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { openDb, type OpenDb } from '../queues/support.ts'

let open: OpenDb
let store: Millrace
let count = 0
beforeAll(async () => {
  open = await openDb()
  store = createMillrace({ db: open.db })
})
afterAll(async () => {
  await store.close()
  await open.close()
})

const data = 'x'.repeat(600)
const rowsOf = async (text: string, ...values: unknown[]): Promise<unknown[]> =>
  (await open.pool.query(text, values)).rows as unknown[]
const trim = (name: string): string => `select millrace.trim_stream('${name}', 1000000, 100)`

/** A job on a stream of the same name. Its first event is behind it, because that one is always copied. */
async function declare() {
  const name = `shared-${++count}`
  const jobs = [{ name, on: [{ stream: name }], handler() {} }]
  await (
    await createDeployment({ name, jobs, streams: [], ports: createSystemPorts(), env: {} })
  ).sync(open.db)
  const queue = store.queue<string>(name)
  const publish = (text = data, tenant?: string) =>
    store.stream(name).publish({ type: 'made', data: text, tenant })
  const take = async () => (await queue.claim({ limit: 10, leaseMs: 600_000 })).messages
  await publish()
  await routeEvents(open.db)
  await queue.ack(await take())
  return { name, queue, publish, take }
}

async function share(tenant?: string) {
  const job = await declare()
  await job.publish(data, tenant)
  await routeEvents(open.db)
  const { id } = (await peekMessages(open.db, job.name, 'ready'))[0]!
  expect(await rowsOf('select data from millrace.run_events where run_id = $1', id)).toEqual([{ data: null }])
  const shown = async (): Promise<unknown> =>
    (JSON.parse((await readRunText(open.db, id))!) as { data: unknown }).data
  return { ...job, id, shown }
}

async function begin(statements: string, level = 'read committed'): Promise<pg.PoolClient> {
  const session = await open.pool.connect()
  onTestFinished(() => session.release(true))
  await session.query(`begin isolation level ${level}; ${statements}`)
  return session
}

describe('J3: a run that shares the data of its event', () => {
  it('stores no copy, and is claimed and shown with that data', async () => {
    const { name, queue, take, id, shown } = await share()
    const dataText = JSON.stringify(data)
    expect(
      await rowsOf('select from millrace.messages where id = $1 and length(data::text) < 50', id),
    ).toHaveLength(1)
    expect(await peekMessages(open.db, name, 'ready')).toMatchObject([{ dataText }])
    expect(await getMessage(open.db, name, id)).toMatchObject({ dataText })
    const claimed = await take()
    expect(claimed).toMatchObject([{ data }])
    await queue.ack(claimed)
    expect(await shown()).toBe(data)
  })

  it.for([trim, () => 'truncate millrace.events'])(
    'keeps it when the event is deleted (%#)',
    async (remove) => {
      const { name, queue, take, shown } = await share()
      await rowsOf(remove(name))
      const claimed = await take()
      expect(claimed).toMatchObject([{ data }])
      await queue.ack(claimed)
      expect(await shown()).toBe(data)
    },
  )

  it('has it as a dead letter, and after a retry', async () => {
    const { queue, take, id, shown } = await share()
    await queue.fail([{ ...(await take())[0]!, reason: 'no' }])
    expect(await rowsOf('select data from millrace.dead_letters where id = $1', id)).toEqual([{ data }])
    expect(await shown()).toBe(data)
    await queue.redrive()
    expect(await take()).toMatchObject([{ id, data }])
  })

  it('takes changed data instead, and other data that looks like a stand-in stays', async () => {
    const { queue, take, id } = await share()
    await queue.update(id, { data: 'changed' })
    await queue.send({ data: 'Stored with its event: 602 bytes' })
    expect(await take()).toMatchObject([{ data: 'changed' }, { data: 'Stored with its event: 602 bytes' }])
  })

  it('counts towards the size of a claim', async () => {
    const { publish, take } = await declare()
    for (let n = 0; n < 5; n++) await publish('x'.repeat(800_000))
    await routeEvents(open.db)
    expect(await take()).toHaveLength(4)
  })

  it('keeps it if the event is deleted while the run is created', async () => {
    const { name, publish, take } = await declare()
    await publish()
    const router = await begin('select millrace.route_to_triggers()')
    const trimmed = rowsOf(trim(name))
    const waiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
    await vi.waitFor(async () => expect(await rowsOf(waiting)).toHaveLength(1), { timeout: 20_000 })
    await router.query('commit')
    await trimmed
    expect(await take()).toMatchObject([{ data }])
  })

  it('is not created while its event is being deleted, but after a rollback', async () => {
    const { name, publish, take } = await declare()
    await publish()
    const trimmer = await begin(trim(name))
    expect(await routeEvents(open.db)).toMatchObject({ routed: 0, held: true })
    await trimmer.query('rollback')
    await routeEvents(open.db)
    expect(await take()).toMatchObject([{ data }])
  })

  it('makes a deletion fail whose snapshot is too old to see the run', async () => {
    const { name, publish } = await declare()
    await publish()
    const trimmer = await begin('select from millrace.events', 'repeatable read')
    await routeEvents(open.db)
    await expect(trimmer.query(trim(name))).rejects.toMatchObject({ code: '40001' })
  })

  it('J3: is not routed with a snapshot that is older than the horizon', async () => {
    const router = await begin('select 1', 'repeatable read')
    await expect(router.query('select millrace.route_to_triggers()')).rejects.toMatchObject({ code: 'MR001' })
  })

  it('leaves no copy after its retention, or when its tenant is erased', async () => {
    const [expired, erased] = [await share(), await share('acme')]
    await expired.queue.ack(await expired.take())
    await rowsOf(trim(expired.name))
    await rowsOf(`update millrace.runs set ended_at = '2000-01-01' where id = $1`, expired.id)
    await sweepQueues(open.db)
    await store.tenants.erase('acme')
    expect(
      await rowsOf('select from millrace.run_events where run_id = any ($1)', [expired.id, erased.id]),
    ).toEqual([])
  })
})
