import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { addEvents, addWebhooks, claimAsDrain, createClaimer } from './support/customers.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeAll(async () => {
  world = await createWorld()
})
afterAll(() => world.close())

describe.each([`'acme'`, 'null'])(
  "after the database's clock has stepped back, with the tenant %s,",
  (tenant) => {
    // w1 was added to the backlog before the step, and w2 waits there for its retry
    beforeEach(async () => {
      await world.sql('delete from millrace.webhooks; delete from millrace.backlog')
      await addWebhooks(world, { name: 'w', count: 2, tenant })
      await addEvents(world, { name: 'w', tenant })
      await world.sql(`select millrace.refresh_backlog(null, '36 hours', '{}');
      update millrace.backlog set due_at = due_at + interval '1 hour';
      update millrace.webhooks set saturated = true, due_at = now() + interval '2 hours' where id = 'w2';
      select millrace.move_in_backlog('{w2}')`)
    })

    it.each([
      ['a forwarder', async () => (await createClaimer(world, 5).claim()).ids],
      ['a drain', () => claimAsDrain(world, 5)],
    ])(
      '%s takes a webhook from the backlog, and leaves the row that waits for a retry (N6)',
      async (_, claim) => {
        const waiting = () => world.sql(`select id from millrace.backlog where webhook_id = 'w2'`)
        const before = await waiting()
        expect(await claim()).toEqual(['w1'])
        expect(await waiting()).toEqual(before)
      },
    )

    it("a worker that lacks the webhook's format learns when to ring its app (N6)", async () => {
      expect(
        await world.sql(
          `select webhook_id from millrace.backlog join millrace.format_work('') on due_at = o_next_at`,
        ),
      ).toEqual([{ webhook_id: 'w1' }])
    })
  },
)
