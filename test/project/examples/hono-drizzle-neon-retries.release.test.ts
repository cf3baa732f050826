// The example's Worker in workerd, on Postgres over Neon's protocol.
import { expect, it } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { startTutorial } from './support/tutorial.ts'

const apps = useApps()

it('C1: the shop counts an order once, if it comes twice at once, and again when Millrace has forgotten it', async () => {
  const { origin, rowsOf, post: postTo, twiceAtOnce } = await startTutorial(apps.url())
  const api = createClient({ url: `${origin}/millrace`, key: rootKey })
  const post = (sub: string, order: object): Promise<unknown> => postTo(sub, '/orders', order)
  const expectSales = (rows: unknown[][]): Promise<void> =>
    expect.poll(() => rowsOf('select tenant, total::int from sales order by 1')).toEqual(rows)
  const published = (): Promise<unknown[][]> =>
    rowsOf(`select tenant from millrace.events where type = 'order.placed'`)
  const order = { id: 'o1', total: 42 }
  const created = [201, { ...order, tenant: 'acme' }]

  expect(await twiceAtOnce(() => post('acme', order))).toEqual([created, created])
  expect(await published()).toEqual([['acme']])
  await expectSales([['acme', 42]])
  await expect
    .poll(async () => (await api.runs({ job: 'email' })).runs)
    .toMatchObject([{ state: 'succeeded' }])

  // what time removes
  await rowsOf('delete from millrace.publish_keys; delete from millrace.events')
  expect(await post('acme', order)).toEqual(created)
  expect(await post('acme', { ...order, total: 43 })).toEqual([409, { message: 'This id is taken' }])
  expect(await post('acme', { id: 'o2', total: null })).toEqual([500, expect.anything()])
  expect(await post('acme', { total: 1 })).toEqual([500, expect.anything()])
  expect(await published()).toEqual([])

  await post('acme', { id: 'o2', total: 8 })
  await post('globex', { ...order, total: 7 })
  await expectSales([
    ['acme', 50],
    ['globex', 7],
  ])
})
