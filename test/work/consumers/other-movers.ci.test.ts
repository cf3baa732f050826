// A consumer of an app, and whoever else has its name: loops, other deployments and other apps.
import { expect, it } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { call } from '../../app/support/apps.ts'
import { openTransaction } from '../jobs/support/open-transaction.ts'
import { useLendingShop } from '../steps/support/app-hosts.ts'
import { openLedger } from './support/ledger.ts'

const shop = useLendingShop()

/** A consumer that has applied its first event. */
async function open(options = {}) {
  const ledger = await openLedger(shop, options)
  const drain = () => runtimeOf(ledger.app).drainAll(600_000)
  await ledger.pay(1)
  await drain()
  return { ...ledger, drain }
}

it('obeys a seek whose transaction is still open when a worker looks', async () => {
  const { name, stream, rows, drain } = await open()
  // as for events that the last batch already had
  await shop.query('select millrace.wake_consumer(id, false) from millrace.queues where name = $1', [
    `${name}.consumer`,
  ])
  const tx = await openTransaction(shop.url())
  await stream.consumer(name).seek(0, { tx })
  await drain()
  await tx.query('commit')
  await drain()
  expect(await rows()).toEqual([1, 1])
})

it('C1: loses no event to a subscription or to consume_events under its name', async () => {
  const { name, stream, pay, rows, drain } = await open()
  await pay(2)
  const subscription = stream.consumer(name).subscribe({ types: ['noted'] })
  expect(await subscription.tryNext()).toBeNull()
  await expect(shop.query('select from millrace.consume_events($1, $1)', [name])).rejects.toMatchObject({
    code: 'MR005',
  })
  await drain()
  expect(await rows()).toEqual([1, 2])
})

it('is no plain queue, and neither is a job', async () => {
  const { app, name } = await open()
  await app.job(`${name}.job`, {}, () => {}).send(null)
  await app.store.queue(`${name}.plain`).send({ data: 1 })
  async function listed(query: string): Promise<string[]> {
    const { queues } = await (await call(app, `/v1/queues?cursor=${name}&${query}`)).json()
    return queues.map((queue: { name: string }) => queue.name.slice(name.length))
  }
  expect(await listed('limit=3')).toEqual(['.consumer', '.job', '.plain'])
  expect(await listed('limit=1&plain=true')).toEqual(['.plain'])
})

it('belongs to loops again once no app declares it', async () => {
  const { name, pay } = await open()
  const [offset] = await pay(2)
  const without = shop.create({ name })
  const { key } = await (await call(without, '/v1/keys', { name: 'loop', scopes: ['read'] })).json()
  const consumed = await shop.query('select data from millrace.consume_events($1, $1)', [name])
  expect(consumed).toEqual([{ data: 2 }])
  expect((await call(without, `/v1/streams/${name}/consumers/${name}/seek`, { offset }, key)).status).toBe(
    200,
  )
})

it('C4: a deployment without `reset` calls off a rebuild that has not begun', async () => {
  const { name, consumer } = await open()
  await consumer.rebuild()
  const { rows } = await open({ name, reset: undefined })
  expect(await rows()).toEqual([1, 1])
})

it('can move to another stream with its app, but no other app takes it there', async () => {
  const { name, pay, rows, drain } = await open()
  function elsewhere(options = {}) {
    const app = shop.create(options)
    app.consumer(name, { on: app.stream('elsewhere').on('paid') }, () => {})
    return runtimeOf(app).ready()
  }
  await expect(elsewhere()).rejects.toThrow(`another app has a consumer "${name}"`)
  await pay(2)
  await drain()
  expect(await rows()).toEqual([1, 2])
  await elsewhere({ name })
})
