import { setTimeout as delay } from 'node:timers/promises'
import type pg from 'pg'
import { holdsWithin } from './service.ts'

/**
 * Lets minutes pass for one customer, at about one a second. For each, it moves back all times that are stored about the customer, and
 * lets the forwarder make the attempts that have become due.
 */
export async function passMinutes(pool: pg.Pool, tenant: string, minutes: number): Promise<void> {
  const webhook = `select id from millrace.webhooks where tenant = '${tenant}'`
  const { rows } = await pool.query<{ name: string; changes: string }>(
    `select table_name as name, string_agg(format('%1$I = %1$I - interval ''1 minute''', column_name), ', ') as changes
       from information_schema.columns
       where table_schema = 'millrace' and data_type = 'timestamp with time zone'
         and table_name in ('events', 'webhooks', 'deliveries', 'attempts', 'backlog')
       group by table_name`,
  )
  const updates = rows.map(({ name, changes }) => {
    const isOwn = ['events', 'webhooks'].includes(name)
      ? `tenant = '${tenant}'`
      : `webhook_id in (${webhook})`
    return `update millrace.${name} set ${changes} where ${isOwn};`
  })
  // a forwarder that holds the webhook has its times in memory
  const isReleased = async (): Promise<boolean> =>
    (await pool.query(`${webhook} and lease_token is null`)).rowCount === 1
  for (let minute = 0; minute < minutes; minute++) {
    if (!(await holdsWithin(30_000, isReleased))) throw new Error(`the webhook of ${tenant} stays leased`)
    await pool.query(`${updates.join('')} select millrace.wake_webhook(id) from (${webhook}) w`)
    await delay(1_000)
  }
}
