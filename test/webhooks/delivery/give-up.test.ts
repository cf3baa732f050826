// Giving up beside workers and transactions.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { giveUpDelivery } from '../../../src/webhooks/registry/give-up.ts'
import { retryDelivery } from '../../../src/webhooks/registry/redrive.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeAll(async () => {
  world = await createWorld()
})
afterAll(() => world.close())

/** The states of three events with one key; `-`: no row. */
type Rows = string

async function arrange(before: Rows) {
  const stream = crypto.randomUUID()
  const { id } = await world.webhook({ stream })
  const offsets = await world.publish(['k', 'k', 'k'], stream)
  const token = crypto.randomUUID()
  await world.sql(`update millrace.webhooks set lease_token = $2, lease_until = 'infinity' where id = $1`, [
    id,
    token,
  ])
  /** The worker always says that it is saturated. */
  async function flush(states: Rows): Promise<void> {
    const rows = states
      .split(' ')
      .map((state, n) => ({ id, offset: offsets[n], unit: 'k', state, attempts: 1, delay: 3_600_000 }))
    await world.sql(
      `select millrace.write_outcomes($1, $2, '{0}', '{f}', '{f}', '{f}', '{0}', $4, null, null, $3, null, null, null, null, 30000, null)`,
      [
        [id],
        [token],
        JSON.stringify(rows.filter(({ state }) => state !== '-')),
        { [id]: ['saturated', 'troubled'] },
      ],
    )
  }
  async function stored(): Promise<Rows> {
    const rows = await world.sql<{ state: string }>(
      `select case when d.due_at <= now() then 'due' else coalesce(d.state, '-') end as state
        from unnest($2::bigint[]) as o (n) left join millrace.deliveries d on d.webhook_id = $1 and d."offset" = o.n order by o.n`,
      [id, offsets],
    )
    return rows.map(({ state }) => state).join(' ')
  }
  await flush(before)
  return { id, offsets, flush, stored }
}

it.for<[before: Rows, givenUp: number, flushed: Rows, after: Rows]>([
  ['- - -', 0, 'retrying blocked blocked', 'dead due blocked'],
  ['retrying - -', 0, '- blocked blocked', 'dead due blocked'],
  ['retrying - -', 1, '- blocked blocked', 'retrying dead blocked'],
  ['retrying blocked blocked', 1, 'gone retrying -', '- dead due'],
  ['retrying blocked -', 0, 'gone - -', '- due -'],
])(
  'W14: with "%s", event %i is given up, and the worker writes "%s"',
  async ([before, givenUp, flushed, after]) => {
    const { id, offsets, flush, stored } = await arrange(before)
    await giveUpDelivery(world.db, id, offsets[givenUp]!)
    await flush(flushed)
    expect(await stored()).toBe(after)
    expect(
      await world.sql('select saturated, due_at <= now() as due from millrace.webhooks where id = $1', [id]),
    ).toEqual([{ saturated: false, due: after.includes('due') }])
  },
)

it('W14: the worker does not block an event that was given up and is being sent again', async () => {
  const { id, offsets, flush, stored } = await arrange('retrying - -')
  await giveUpDelivery(world.db, id, offsets[1]!)
  await retryDelivery(world.db, id, offsets[1]!)
  await flush('- blocked -')
  expect(await stored()).toBe('retrying due -')
})

it.for([
  `"offset" = $2`,
  `settled = json_build_object('to', $2::bigint, 'open', '[]'::json)`,
  `settled = json_build_object('to', 0, 'open', '[]'::json, 'done', array[$2::bigint])`,
])('W14: a success that is saved while the call waits stays one: %s', async (assignment) => {
  const { id, offsets, stored } = await arrange('- - -')
  const worker = await world.transaction('select')
  await worker.query(`update millrace.webhooks set ${assignment} where id = $1`, [id, offsets[1]])
  const refused = giveUpDelivery(world.db, id, offsets[1]!).catch((error: unknown) => error)
  await world.until(
    `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    (rows) => rows.length > 0,
  )
  await worker.query('commit')
  expect(await refused).toMatchObject({ code: 'CONFLICT' })
  expect(await stored()).toBe('- - -')
})

it('W14 W15: both calls see a seek of their transaction, and roll back with it', async () => {
  const { id, offsets, stored } = await arrange('- - -')
  const tx = await world.transaction('select')
  await seekWebhook(world.db, id, { offset: offsets[0]! }, { tx })
  await retryDelivery(world.db, id, offsets[0]!, { tx })
  await giveUpDelivery(world.db, id, offsets[1]!, { tx })
  await tx.query('rollback')
  expect(await stored()).toBe('- - -')
})
