import { expect, it, onTestFinished, vi } from 'vitest'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { startReceiver } from '../support/receiver.ts'
import { useApps } from './support/apps.ts'
import { clientOf, portalOf } from './support/clients.ts'

const apps = useApps()
const [offered, other] = ['invoice.paid', 'risk.scored']
const refused = { code: 'FORBIDDEN', details: { field: 'types' } }

/** A customer with a stream of its own name, and a link for invoices. */
async function setUp(tenant: string) {
  const [app, receiver] = [apps.create(), await startReceiver()]
  onTestFinished(() => receiver.close())
  const portal = await portalOf(app, tenant, { stream: tenant, types: ['invoice.*'] })
  return {
    app,
    receiver,
    portal,
    link: portal.webhooks,
    input: { stream: tenant, tenant, url: receiver.url },
    publish: (...types: string[]) =>
      app.store.stream(tenant).publishMany(types.map((type) => ({ type, tenant, key: 'one', data: type }))),
    /** Delivers what is due, and returns the types that have arrived since the last call. */
    async arrived(count: number): Promise<string[]> {
      await vi.waitFor(
        async () => {
          await runtimeOf(app).drainAll(60_000)
          expect(receiver.requests.length).toBeGreaterThanOrEqual(count)
        },
        { timeout: 30_000 },
      )
      return receiver.requests.splice(0).map(({ body }) => JSON.parse(String(body)).type as string)
    },
  }
}

it("W24: an endpoint for all events gets the link's types, and the link subscribes to no others", async () => {
  const { link, portal, input, publish, arrived } = await setUp('new')
  for (const types of [[other], [offered, other], ['invoice*'], ['risk.*']])
    await expect(link.create({ ...input, types })).rejects.toMatchObject(refused)
  await expect(link.create({ ...input, filter: { type: [other] } })).rejects.toMatchObject({
    code: 'FORBIDDEN',
  })
  await expect(portal.stream('new').read()).rejects.toMatchObject({ code: 'FORBIDDEN' })
  for (const all of [{}, { types: null }, { types: ['*'] }])
    expect(await link.create({ ...input, ...all })).toMatchObject({ types: ['invoice.*'] })
  const { id } = await link.create({ ...input, types: [offered] })
  await expect(link.update(id, { types: [offered, other] })).rejects.toMatchObject(refused)
  expect(await link.update(id, { types: null })).toMatchObject({ types: ['invoice.*'] })
  await publish(other, offered)
  expect(await arrived(4)).toEqual([offered, offered, offered, offered])
  await link.seek(id, { time: new Date(0), skipRetries: false })
  expect(await arrived(1)).toEqual([offered])
})

it('W24: an edit keeps the types that an endpoint already has', async () => {
  const { app, link, input } = await setUp('edited')
  const typesOf = async (id: string) => (await app.store.webhooks.get(id)).types
  const all = await app.store.webhooks.create(input)
  await link.update(all.id, { description: 'Books', types: null })
  expect(await typesOf(all.id)).toBeNull()
  await expect(link.update(all.id, { types: [other] })).rejects.toMatchObject(refused)
  await link.update(all.id, { types: [offered] })
  await link.update(all.id, { types: null })
  expect(await typesOf(all.id)).toEqual(['invoice.*'])

  const wide = await app.store.webhooks.create({ ...input, types: ['in*', other] })
  await link.update(wide.id, { types: (await link.get(wide.id)).types })
  expect(await typesOf(wide.id)).toEqual(['in*', other])
})

it('W24: a link neither shows nor resends the other events of an endpoint that gets them', async () => {
  const { app, receiver, link, input, publish, arrived } = await setUp('dead')
  const { id } = await app.store.webhooks.create({ ...input, maxAttempts: 1, disableAfterMs: 86_400_000 })
  receiver.answer(({ body }) => ({ status: 400, body }))
  await publish(offered, other)
  expect(await arrived(2)).toEqual([offered, other])
  const whole = (await portalOf(app, 'dead', { stream: 'dead' })).webhooks
  const [hidden, shown] = (await whole.deliveries(id)).deliveries.map(({ offset }) => offset) as [
    number,
    number,
  ]
  expect(JSON.stringify(await whole.failure(id))).toContain(other)

  for (const range of [{}, { state: 'dead' }, { key: 'one' }, { types: ['*'] }] as const)
    expect((await link.deliveries(id, range)).deliveries).toMatchObject([{ type: offered }])
  const { messageId } = await whole.delivery(id, hidden)
  for (const range of [{ types: [other] }, { messageId: messageId! }])
    expect((await link.deliveries(id, range)).deliveries).toEqual([])
  expect((await link.attempts(id)).attempts).toMatchObject([{ offset: shown }])
  expect(await link.failure(id)).toMatchObject({ answer: null })
  expect(JSON.stringify([await link.get(id), await link.list(), await link.history(id)])).not.toContain(other)
  const sign = (webhook: string, offset: number) => link.sign(webhook, { offset })
  for (const use of [link.delivery, sign, link.giveUp, link.retry]) {
    await expect(use(id, hidden)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await use(id, shown)
  }
  expect(await arrived(1)).toEqual([offered])

  expect(await link.redrive(id)).toBe(1)
  expect(await arrived(1)).toEqual([offered])
  expect(await link.recover(id)).toMatchObject({ resent: 1 })
  expect(await arrived(1)).toEqual([offered])
  for (const more of [{}, { dryRun: true }])
    await expect(link.seek(id, { time: new Date(0), ...more })).rejects.toMatchObject({
      code: 'FORBIDDEN',
      details: { reason: 'otherTypes' },
    })
  expect(await whole.recover(id)).toMatchObject({ resent: 2 })
  expect(await arrived(2)).toEqual([offered, other])
})

it("W24: a link doesn't hurry or list other events that wait", async () => {
  const { app, receiver, link, input, publish, arrived } = await setUp('waiting')
  const { id } = await app.store.webhooks.create({ ...input, scheduleMs: [0, 3_600_000] })
  receiver.answer({ status: 500 })
  await publish(other, other, offered)
  expect(await arrived(1)).toEqual([other])
  const waiting = { state: 'waiting' } as const
  expect((await clientOf(app).webhooks.deliveries(id, waiting)).deliveries).toHaveLength(2)
  expect((await link.deliveries(id, waiting)).deliveries).toMatchObject([{ type: offered }])
  expect(await link.retryAll(id)).toBe(0)
  expect(await app.store.webhooks.retryAll(id)).toBe(1)
})
