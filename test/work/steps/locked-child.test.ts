import { sql } from 'drizzle-orm'
import { expect, it } from 'vitest'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { useJobs } from './support/manual-job.ts'

const { define } = useJobs()

const endings = {
  overdue: `update millrace.messages set finish_by = now() - interval '1 second'`,
  replaced: `insert into millrace.dedupe_keys (queue_id, key, message_id, expires_at, until_done)
    select queue_id, chr(10) || id::text, id, now() + interval '1 hour', true from millrace.messages`,
}

it.each([
  ['overdue', undefined],
  ['overdue', 'shared'],
  ['replaced', undefined],
  ['replaced', 'shared'],
] as const)('others pass a run that is %s while its child is locked, with the key %s', async (how, key) => {
  const child = await define(() => {})
  const job = await define(({ step }) => step.callMany('children', child, [1]))
  const change = (text: string): Promise<unknown> => runQuery(job.db, sql.raw(text))
  await change(
    `update millrace.queues set finish_within_ms = 3600000, key_concurrency = 1, key_order = false where name = '${job.name}'`,
  )
  const { id } = await job.start({ key })
  await change(`${endings[how]} where id = ${id}`)
  await change(`update millrace.messages set state = 'ready', due_at = null where id = ${id}`)
  const other = await job.send({ key })
  await job.db.transaction(async (tx) => {
    await runQuery(
      tx,
      sql`select id from millrace.messages where queue_id = millrace.ensure_queue(${child.name}::text) for update`,
    )
    const { messages } = await job.queue.claim({ limit: key === undefined ? 1 : 2 })
    expect(messages).toMatchObject([{ id: other }])
    await job.queue.ack(messages)
  })
  expect(await job.resume(id, 1000)).toMatchObject({ state: 'cancelled' })
  expect(await child.claim()).toEqual([])
})
