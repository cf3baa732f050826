import { afterEach, beforeEach, expect, it } from 'vitest'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { getDelivery, listDeliveries } from '../../../src/webhooks/registry/log/list-deliveries.ts'
import { listEventDeliveries } from '../../../src/webhooks/registry/log/list-event-deliveries.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { sealer } from '../../support/encryption.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

const rules = { policy: { allowInsecure: true }, sealer }

const stored = (count: number) =>
  world.until<{ count: number }>(
    'select coalesce(sum(count), 0)::integer as count from millrace.delivery_receipts',
    ([row]) => row!.count === count,
  )

it('W26: an event has a receipt after a first attempt, a retry and a resend, with the URL that got it', async () => {
  const { id, url } = await world.webhook({ path: '/old', scheduleMs: [0, 10], ordering: 'stream' })
  world.receiver.answerNext({ status: 500 }, { status: 202 })
  world.receiver.answer({ status: 201 })
  const [retried = 0, plain = 0] = await world.publish(['a', 'b'])
  const begun = new Date().toISOString()
  world.start()
  await stored(2)
  const newUrl = `${world.receiver.url}/new`
  await updateWebhook(world.db, id, { url: newUrl }, rules)
  expect((await listEventDeliveries(world.db, 'orders', plain)).deliveries).toMatchObject([
    { state: 'delivered', url, receipts: [{ status: 201, attempt: 1, url }] },
  ])
  await seekWebhook(world.db, id, { offset: retried })
  await stored(3)
  const { deliveries } = await listDeliveries(world.db, id)
  const at = expect.toSatisfy((time: string) => time >= begun && time <= new Date().toISOString())
  expect(deliveries.map(({ receipts }) => receipts)).toEqual([
    [
      { at, status: 201, attempt: 1, url },
      { at, status: 201, attempt: 1, url: newUrl },
    ],
    [{ at, status: 202, attempt: 2, url }],
  ])
  for (const { offset, receipts } of deliveries) {
    expect((await getDelivery(world.db, id, offset)).receipts).toEqual(receipts)
    expect(await world.sql(`select * from millrace.event_receipts('orders', $1)`, [offset])).toEqual(
      receipts.map(({ at, ...rest }) => ({
        webhook_id: id,
        tenant: null,
        delivered_at: new Date(at),
        ...rest,
      })),
    )
  }
  expect((await listAttempts(world.db, id)).attempts).toHaveLength(4)
})
