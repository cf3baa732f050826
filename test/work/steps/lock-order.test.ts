// The order of docs/contributing/locks.md. In each test, an open transaction has an earlier lock, and goes on to a later one.
import { sql } from 'drizzle-orm'
import { expect, it, vi } from 'vitest'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { useJobs } from './support/manual-job.ts'

const { define, open } = useJobs()

async function somebodyWaits(): Promise<void> {
  const waiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await vi.waitFor(async () => expect((await open().pool.query(waiting)).rowCount).toBe(1), 10_000)
}

it('a claim leaves an expired last attempt for later while its caller is locked', async () => {
  const child = await define(() => {})
  const job = await define(({ step }) => step.call('child', child, null, { key: 'k', maxAttempts: 1 }))
  const { id } = await job.start()
  const [crashed] = await child.claim()
  await child.pass(600_000)
  const other = await child.send()
  await job.db.transaction(async ({ drizzle: tx }) => {
    await job.signal(id, 'other', true, { tx })
    expect(await child.claim()).toMatchObject([{ id: other }])
  })
  expect(await child.claim()).toEqual([])
  expect(await child.get(crashed!.id)).toMatchObject({ state: 'failed' })
  const { rows } = await open().pool.query('select type from millrace.run_entries where run_id = $1', [
    crashed!.id,
  ])
  expect(rows).toEqual([{ type: 'crashed' }])
  expect(await job.resume(id)).toMatchObject({ state: 'failed' })
})

it("R14: a cancellation holds no lock while it waits for the parent of a fan-out's child", async () => {
  const child = await define(() => {})
  const job = await define(({ step }) => step.callMany('children', child, [1]))
  const { id } = await job.start()
  const [running] = await child.claim()
  const { cancelling } = await job.db.transaction(async ({ drizzle: tx }) => {
    await job.signal(id, 'other', true, { tx })
    const started = job.db.transaction(({ drizzle }) => child.cancel(running!.id, { tx: drizzle }))
    await somebodyWaits()
    expect(await child.signal(running!.id, 'other', true, { tx })).toBe('accepted')
    return { cancelling: started }
  })
  expect(await cancelling).toBe(true)
  expect(await job.resume(id)).toMatchObject({ state: 'failed' })
})

it('a cancellation of messages waits for their dedupe keys before it locks them', async () => {
  const { db, store } = await define(() => {})
  const queue = store.queue('plain')
  const message = { data: null, key: 'k', dedupeKey: 'd' }
  const { id } = await queue.send({ ...message, dedupeMode: 'unlessFailed' })
  const { cancelling } = await db.transaction(async ({ drizzle: tx }) => {
    await queue.send({ ...message, dedupeMode: 'unlessFailed' }, { tx })
    const started = db.transaction(({ drizzle }) => queue.cancel([id], { tx: drizzle }))
    await somebodyWaits()
    await queue.send({ ...message, dedupeMode: 'replace' }, { tx })
    return { cancelling: started }
  })
  await cancelling
  const { messages } = await queue.claim({ limit: 2 })
  expect(messages.map((claimed) => claimed.id > id)).toEqual([true])
})

it('the sweep skips an old pace that a claim has locked', async () => {
  const { db, pool } = open()
  await pool.query(`insert into millrace.paces (queue_id, key, next_at)
    values (-1, 'locked', now() - interval '1 hour'), (-1, 'free', now() - interval '1 hour')`)
  await db.transaction(async (tx) => {
    await runQuery(tx, sql`select key from millrace.paces where key = 'locked' for update`)
    await sweepQueues(db)
  })
  expect((await pool.query('select key from millrace.paces')).rows).toEqual([{ key: 'locked' }])
})
