// What drizzle/functions/webhooks/settle_webhook.sql promises, and that each call that changes deliveries ends with it.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { giveUpDelivery } from '../../../src/webhooks/registry/give-up.ts'
import { redriveWebhook, retryDelivery, retryWebhook } from '../../../src/webhooks/registry/redrive.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { stopResend } from '../../../src/webhooks/registry/stop-resend.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeAll(async () => {
  world = await createWorld()
})
afterAll(() => world.close())

const inHours = (hours: number): string => `now() + interval '${hours} hours'`

/**
 * A saturated webhook that is wrongly due in 9 hours. It has passed four events: the first is delivered, the second is dead,
 * and the others are retried in 2 and 3 hours.
 */
async function arrange(assignment?: string) {
  const stream = crypto.randomUUID()
  const { id } = await world.webhook({ stream })
  const [delivered, dead, first, second] = await world.publish(['a', 'b', 'c', 'd'], stream)
  await world.sql(`
    insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at) values
      ('${id}', ${dead}, 'b', 'dead', 1, null),
      ('${id}', ${first}, 'c', 'retrying', 1, ${inHours(2)}),
      ('${id}', ${second}, 'd', 'retrying', 1, ${inHours(3)});
    update millrace.webhooks set "offset" = ${second}, saturated = true, due_at = ${inHours(9)} where id = '${id}';
    ${assignment ? `update millrace.webhooks set ${assignment} where id = '${id}';` : ''}
    delete from millrace.backlog`)
  return { id, stream, delivered: delivered!, first: first!, second: second! }
}
type Arranged = Awaited<ReturnType<typeof arrange>>

const settling = (id: string): string => `select millrace.settle_webhook('${id}')`

async function expectSettled(id: string, dueInHours: number | null): Promise<void> {
  const rows = await world.sql(
    `select round(extract(epoch from due_at - now()) / 3600)::integer as "dueInHours", saturated,
      exists (select from millrace.backlog b where b.webhook_id = w.id) as "isInBacklog"
    from millrace.webhooks w where id = $1`,
    [id],
  )
  expect(rows).toEqual([{ dueInHours, saturated: false, isInBacklog: true }])
}

function untilOneWaits(): Promise<unknown> {
  return world.until(
    `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    (rows) => rows.length > 0,
  )
}

const lease = (hours: number): string => `lease_token = gen_random_uuid(), lease_until = ${inHours(hours)}`

it.for<[string, assignment: string, dueInHours: number]>([
  ['that is due too late', '', 2],
  ['that is due too early', 'due_at = now()', 2],
  ['without a due time', 'due_at = null', 2],
  ['that is paused', `state = 'paused'`, 2],
  ['in a short pause of its endpoint', `slowed_until = ${inHours(1)}`, 1],
  ['in a long pause of its endpoint', `slowed_until = ${inHours(5)}`, 5],
  ['after such a pause', `slowed_until = ${inHours(-1)}, due_at = ${inHours(-1)}`, 2],
  ['with a format in code, and events of a lost worker', `format = 'own', "offset" = 0, ${lease(-1)}`, 0],
  ['with a format in code, and no events of a lost worker', `format = 'own', ${lease(-1)}`, 2],
  ['with a format in code, and events of a live worker', `format = 'own', "offset" = 0, ${lease(1)}`, 2],
  ['with a built-in format, and events of a lost worker', `"offset" = 0, ${lease(-1)}`, 2],
])('W1 W11 W19: settles a webhook %s, and changes no other column', async ([, assignment, dueInHours]) => {
  const { id } = await arrange(assignment)
  const others = () =>
    world.sql(`select to_jsonb(w) - 'due_at' - 'saturated' as row from millrace.webhooks w where id = $1`, [
      id,
    ])
  const before = await others()
  await world.sql(settling(id))
  await expectSettled(id, dueInHours)
  expect(await others()).toEqual(before)
})

it('does nothing for a webhook that is gone', async () => {
  await world.sql(settling('gone'))
  expect(await world.sql(`select from millrace.backlog where webhook_id = 'gone'`)).toEqual([])
})

it('N6: wakes the workers, even if no column changes', async () => {
  const { id } = await arrange()
  await world.sql(settling(id))
  const listener = await world.transaction('listen "millrace.wake"')
  await listener.query('commit')
  const wakes: (string | undefined)[] = []
  listener.on('notification', ({ payload }) => wakes.push(payload))
  await world.sql(settling(id))
  await expect.poll(() => wakes).toEqual([`w${id}`])
})

it('W1: sees the retry of a flush whose lock it has waited for', async () => {
  const { id, second } = await arrange()
  const flush = await world.transaction(`
    update millrace.webhooks set due_at = ${inHours(1)} where id = '${id}';
    update millrace.deliveries set due_at = ${inHours(1)} where "offset" = ${second}`)
  const settled = world.sql(settling(id))
  await untilOneWaits()
  await flush.query('commit')
  await settled
  await expectSettled(id, 1)
})

it('W1: fails in a transaction whose snapshot lacks a retry', async () => {
  const { id, second } = await arrange(`slowed_until = ${inHours(1)}, saturated = false`)
  const old = await world.transaction('set transaction isolation level repeatable read; select 1')
  // because of the pause, this changes no column of the webhook
  await retryDelivery(world.db, id, second)
  await expect(old.query(settling(id))).rejects.toMatchObject({ code: '40001' })
  await old.query('rollback')
})

const rules = { policy: { allowInsecure: true } }
const pause = `slowed_until = ${inHours(5)}`

describe.for<
  [string, call: (one: Arranged) => Promise<unknown>, dueInHours: number | null, assignment?: string]
>([
  ['a retry', ({ id, second }) => retryDelivery(world.db, id, second), 0],
  ['a retry of a delivered event', ({ id, delivered }) => retryDelivery(world.db, id, delivered), 0],
  ['a retry of all', ({ id }) => retryWebhook(world.db, id), 0],
  ['a redrive', ({ id }) => redriveWebhook(world.db, id), 0],
  ['a recovery', ({ id }) => world.sql(`select millrace.recover_deliveries('${id}', 9, 1, null, null)`), 0],
  ['giving up', ({ id, first }) => giveUpDelivery(world.db, id, first), 3],
  ['a seek back to a retry', ({ id, first }) => seekWebhook(world.db, id, { offset: first }), 2],
  ['a seek back before all retries', ({ id }) => seekWebhook(world.db, id, { offset: 0 }), null],
  [
    'a seek that skips retries',
    ({ id, second }) => seekWebhook(world.db, id, { offset: second, skipRetries: true }),
    null,
  ],
  [
    'the stop of a resend',
    async ({ id }) => {
      await seekWebhook(world.db, id, { offset: 0 })
      await world.sql('delete from millrace.backlog')
      await stopResend(world.db, id)
    },
    2,
  ],
  ['a shorter schedule', ({ id }) => updateWebhook(world.db, id, { scheduleMs: [0, 3_600_000] }, rules), 1],
  [
    'a new URL in a pause',
    ({ id }) => updateWebhook(world.db, id, { url: world.receiver.url }, rules),
    2,
    pause,
  ],
  [
    'an erasure',
    ({ stream, first }) =>
      world.sql(
        `select millrace.forget_deliveries_to(millrace.ensure_stream('${stream}'), '{${first}}', '{}')`,
      ),
    3,
  ],
])('%s', ([, call, dueInHours, assignment]) => {
  it('W1: settles the webhook', async () => {
    const one = await arrange(assignment)
    await call(one)
    await expectSettled(one.id, dueInHours)
  })

  it("waits for a flush before it locks a delivery, so that they don't deadlock", async () => {
    const one = await arrange(assignment)
    const flush = await world.transaction(
      `update millrace.webhooks set saturated = true where id = '${one.id}'`,
    )
    const called = call(one)
    await untilOneWaits()
    await flush.query(
      `select from millrace.deliveries where webhook_id = '${one.id}' for update nowait; commit`,
    )
    await called
    await expectSettled(one.id, dueInHours)
  })
})
