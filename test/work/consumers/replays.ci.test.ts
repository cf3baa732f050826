// A rebuild tells nobody again, unless its consumer says so.
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { expect, it } from 'vitest'
import { uniqueName, useLendingShop, ways } from '../steps/support/app-hosts.ts'
import { poolFor } from '../steps/support/clients.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { openLedger } from './support/ledger.ts'

const shop = useLendingShop()
const patiently = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }
const notice = { type: 'sent', data: 1 }
const ignore = () => {}

/** A consumer that has applied two payments. `write` gets each batch. */
async function open(way: string, write: (given) => unknown, options = {}) {
  const ledger = await openLedger(shop, {
    ...patiently,
    ...options,
    before: (amounts: number[], batch) => write({ ...batch, amounts, app, notices, job }),
  })
  const { app, consumer } = ledger
  const notices = app.stream(uniqueName())
  const job = app.job(uniqueName(), {}, ignore)
  const offsets = await ledger.pay(1, 2)
  await ways[way]!(app)
  await consumer.reached(offsets[1]!)
  return {
    ...ledger,
    notices,
    rebuild: async () => consumer.reached(await consumer.rebuild()),
    count: async () => (await notices.read()).events.length,
  }
}

const writes: Record<string, (given) => unknown> = {
  'a publish': ({ notices, tx }) => notices.publish(notice, { tx }),
  'a publish with `{ tx: false }`': ({ notices }) => notices.publish(notice, { tx: false }),
  'a publish whose error is caught': ({ notices, tx }) => notices.publishMany([notice], { tx }).catch(ignore),
  'a send that nobody awaits': ({ job, tx, isReplay }) => isReplay && void job.send(1, { tx }),
  'a signal and a cancellation': ({ job, tx }) =>
    Promise.all([job.signal(1, 'go', 1, { tx }), job.cancel(1, { tx })]),
  'a schedule': ({ job, tx }) => job.schedule('daily', { cron: '0 0 1 1 *' }, { tx }),
  'a notification': ({ app, tx }) => app.store.notify('news', 'paid', { tx }),
  'a test of a webhook': ({ app }) => app.store.webhooks.test('wh_none').catch(ignore),
  'a publish in SQL': ({ notices, tx }) =>
    tx.execute(sql`select millrace.publish_event(${notices.name}, 'sent', '1')`),
  'a publish on commit': ({ notices, tx }) =>
    tx.execute(sql`select millrace.publish_on_commit(${notices.name}, 'sent', '1')`),
  'a send in SQL': ({ notices, tx }) => tx.execute(sql`select millrace.send_message(${notices.name}, '1')`),
}

it.each(Object.keys(writes).map((title, at) => [title, Object.keys(ways)[at % 2]!, at % 3 === 0] as const))(
  'C4: %s fails a replayed batch in %s, and blames no event',
  async (title, way, hasDb) => {
    const db = hasDb ? drizzle({ client: poolFor(shop.url(), 2) }) : undefined
    const { rebuild, count, rows, info } = await open(way, writes[title]!, { db })
    const before = await count()
    await expect(rebuild()).rejects.toThrow('`sendsInReplay: true`')
    expect([await count(), await rows(), (await info()).managed!.failure!.offset]).toEqual([before, [], null])
  },
)

it.each([
  ['deletes from', 'delete from', 'amount', false],
  ['truncates', 'truncate', 'amount', false],
  ['changes nothing that is published in', 'update', 'id', true],
])('C4: checks a `reset` that %s a watched table', async (_, verb, column, isAllowed) => {
  const table = `public.${uniqueName()}`
  await shop.query(
    `create table ${table} (id integer primary key, amount integer); insert into ${table} values (1, 1)`,
  )
  const reset = ({ tx }) => tx.execute(`${verb} ${table} ${verb === 'update' ? 'set amount = 2' : ''}`)
  const { rebuild, count, notices } = await open('a started app', ignore, { reset })
  await shop.query(`select millrace.watch_table('${table}', '{${column}}', stream => '${notices.name}')`)
  expect(await rebuild().then(() => 'rebuilt', String)).toContain(
    isAllowed ? 'rebuilt' : 'a write to a watched table',
  )
  expect([(await shop.query(`select from ${table}`)).length, await count()]).toEqual([1, 0])
})

describeInTurns(Object.keys(ways), 'in %s', (way, it) => {
  it('C4: a consumer that checks `isReplay` is rebuilt beside other publishes, and sends for new events', async () => {
    const { rebuild, count, pay, consumer, rows, notices } = await open(way, async (given) => {
      const lock = given.app.store.lock(uniqueName())
      await lock.release(await lock.tryAcquire({ tx: given.tx, ttlMs: 60_000 }), { tx: given.tx })
      if (!given.isReplay) await given.notices.publish(notice, { tx: given.tx })
    })
    await Promise.all([rebuild(), notices.publish(notice)])
    await consumer.reached((await pay(3))[0]!)
    expect([await rows(), await count()]).toEqual([[1, 2, 3], 3])
  })

  it.each([false, true])(
    'C4: a notice that a table records is sent once, with sendsInReplay: %s',
    async (sendsInReplay) => {
      const table = `public.${uniqueName()}`
      await shop.query(`create table ${table} (amount integer primary key)`)
      let least = 2
      async function announce({ amounts, tx, notices }) {
        for (const amount of amounts.filter((one: number) => one >= least)) {
          const added = await tx.execute(`insert into ${table} values (${amount}) on conflict do nothing`)
          if (added.rowCount > 0) await notices.publish(notice, { tx })
        }
      }
      const { rebuild, count } = await open(way, announce, { sendsInReplay })
      // only a consumer that says so can catch up on what its earlier code has left out
      if (sendsInReplay) least = 1
      await rebuild()
      expect(await count()).toBe(sendsInReplay ? 2 : 1)
    },
  )
})

it('refuses a `sendsInReplay` that is no boolean', async () => {
  await expect(openLedger(shop, { sendsInReplay: 'false' })).rejects.toThrow('must be true or false')
})
