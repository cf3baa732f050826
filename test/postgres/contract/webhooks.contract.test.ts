import { expect, it } from 'vitest'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import type { Sender } from '../../../src/webhooks/sending/sender.ts'
import { describeOnEveryDriver, type ContractDatabase } from './drivers.ts'

const url = 'https://example.com/hooks'
const encryptionKey = 'a passphrase for these tests'

/** Answers everything with 200, and keeps what it was given. */
function createRecorder(): Sender & { sent: string[] } {
  const sent: string[] = []
  return {
    sent,
    async send({ headers }) {
      sent.push(String(headers['webhook-signature']))
      return { kind: 'answer', status: 200, retryAfter: null, body: 'ok', durationMs: 1 }
    },
    close: async () => {},
  }
}

const storeOf = ({ db }: ContractDatabase, sender?: Sender): Millrace =>
  createMillrace({ db, webhooks: { encryptionKey, ...(sender && { sender }) } })

/** What there is of a tenant. */
async function known(store: Millrace, tenant: string) {
  const [hooks, keys] = [await store.webhooks.list({ tenant }), await store.keys.list({ tenant })]
  const listed = await store.tenants.list({ limit: 100 })
  return [hooks.webhooks.length, keys.keys.length, listed.tenants.some(({ name }) => name === tenant)]
}

describeOnEveryDriver('webhooks, keys and tenants of a store', (given) => {
  it('ignores fields that are undefined, misses one that is required, and says how to use a local address', async () => {
    const { webhooks, tenants, eventTypes } = storeOf(given())
    const optional = { description: undefined, types: undefined, headers: undefined }
    const { id } = await webhooks.create({ stream: 'optional', url, ...optional, secret: undefined })
    await webhooks.update(id, { description: 'theirs' })
    expect(await webhooks.update(id, optional)).toMatchObject({ description: 'theirs', types: null })
    await tenants.put('optional', { description: undefined })
    await eventTypes.set('optional', 'a', { description: undefined, schema: undefined })
    await expect(webhooks.create({ stream: 'optional', url: undefined! })).rejects.toMatchObject({
      message: 'url is required',
    })
    const local = webhooks.create({ stream: 'optional', url: 'http://localhost:3000/' })
    await expect(local).rejects.toMatchObject({
      code: 'TARGET_FORBIDDEN',
      message: expect.stringMatching(/set webhooks.targets.allowInsecure.*MILLRACE_ALLOW_INSECURE_TARGETS/),
    })
  })

  it('does with a webhook all that the HTTP API does', async () => {
    const sender = createRecorder()
    const { webhooks, stream } = storeOf(given(), sender)
    const { id, secret } = await webhooks.create({ stream: 'hooked', url, tenant: 'acme' })
    expect(secret).toMatch(/^whsec_/)
    expect(await webhooks.update(id, { description: 'theirs' })).toMatchObject({ description: 'theirs' })
    expect(await webhooks.pause(id)).toMatchObject({ state: 'paused' })
    expect(await webhooks.resume(id)).toMatchObject({ state: 'active' })
    expect(await webhooks.test(id)).toMatchObject({ delivered: true, status: 200 })
    expect((await webhooks.rotateSecret(id)).secret).not.toBe(secret)
    await webhooks.test(id)
    expect(sender.sent.map((signatures) => signatures.split(' ').length)).toEqual([1, 2])
    const { offset } = await stream('hooked').publish({ type: 'a', data: 1, tenant: 'acme' })
    expect(await webhooks.seek(id, { offset })).toBe(offset)
    expect(await webhooks.get(id)).toMatchObject({ offset, lag: 0 })
    expect(await webhooks.redrive(id)).toBe(0)
    expect(await webhooks.deliveries(id)).toMatchObject({
      deliveries: [{ offset, state: 'skipped' }],
      next: null,
    })
    expect(await webhooks.delivery(id, offset)).toMatchObject({ offset, state: 'skipped' })
    expect((await webhooks.eventDeliveries('hooked', offset)).deliveries).toMatchObject([{ webhookId: id }])
    expect(await webhooks.attempts(id)).toEqual({ attempts: [], next: null })
    await expect(webhooks.giveUp(id, offset)).rejects.toMatchObject({ code: 'CONFLICT' })
    await webhooks.retry(id, offset)
    await webhooks.giveUp(id, offset)
    expect(await webhooks.delivery(id, offset)).toMatchObject({ state: 'dead' })
    expect(await webhooks.update(id, { giveUpOn: [501, '4xx'] })).toMatchObject({ giveUpOn: [501, '4xx'] })
    const time = new Date('yesterday')
    const invalid = { code: 'INVALID_INPUT', message: expect.stringContaining('must be a valid date') }
    await expect(webhooks.seek(id, { time })).rejects.toMatchObject(invalid)
    await expect(webhooks.redrive(id, { since: time })).rejects.toMatchObject(invalid)
    await expect(webhooks.deliveries(id, { since: time })).rejects.toMatchObject(invalid)
    await expect(webhooks.attempts(id, { until: time })).rejects.toMatchObject(invalid)
    await webhooks.delete(id)
    await expect(webhooks.get(id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await expect(storeOf(given()).webhooks.test(id)).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  it('creates a customer with its webhook and its key in one batch, all or none', async () => {
    const store = storeOf(given())
    const join = (tenant: string, scopes: 'read'[]) =>
      store.batch((tx) => [
        store.tenants.put(tenant, { description: 'new' }, { tx }),
        store.webhooks.create({ stream: 'hooked', url, tenant }, { tx }),
        store.keys.create({ name: 'portal', scopes, tenant, streams: ['hooked'] }, { tx }),
      ])
    await expect(join('nobody', [])).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    expect(await known(store, 'nobody')).toEqual([0, 0, false])
    const [tenant, webhook, key] = await join('somebody', ['read'])
    expect([tenant.name, webhook.tenant, key.tenant]).toEqual(['somebody', 'somebody', 'somebody'])
    expect(await known(store, 'somebody')).toEqual([1, 1, true])
    expect(await store.keys.revoke(key.id)).toBe(true)
    expect(await store.tenants.suspend('somebody')).toMatchObject({ webhooks: 1, keys: 0 })
    expect(await store.tenants.resume('somebody')).toMatchObject({ suspendedAt: null })
    expect(await store.tenants.erase('somebody')).toMatchObject({ done: true, webhooks: 1 })
    expect(await known(store, 'somebody')).toEqual([0, 0, false])
  })
})

describeOnEveryDriver(
  'webhooks, keys and tenants in a transaction',
  (given) => {
    it('count if and only if it commits', async () => {
      const store = storeOf(given())
      const join = (tenant: string, fails: boolean) =>
        store.transaction(async (tx) => {
          const { id } = await store.webhooks.create({ stream: 'hooked', url, tenant }, { tx })
          await store.webhooks.pause(id, { tx })
          await store.webhooks.rotateSecret(id, { tx })
          await store.keys.create({ name: 'portal', scopes: ['read'], tenant, streams: ['hooked'] }, { tx })
          await store.tenants.suspend(tenant, { tx })
          if (fails) throw new Error('changed its mind')
          return store.webhooks.get(id, { tx })
        })
      await expect(join('nobody', true)).rejects.toThrow('changed its mind')
      expect(await known(store, 'nobody')).toEqual([0, 0, false])
      expect(await join('somebody', false)).toMatchObject({ state: 'paused', suspended: true })
      expect(await known(store, 'somebody')).toEqual([1, 1, true])
    })

    it('refuse to erase a tenant there, which would wait for the transaction forever', async () => {
      const store = storeOf(given())
      const erasing = store.transaction(async (tx) => {
        await store.tenants.put('kept', {}, { tx })
        return store.tenants.erase('kept')
      })
      await expect(erasing).rejects.toMatchObject({
        code: 'INVALID_INPUT',
        message: 'tx cannot erase a tenant: call `erase` after the transaction',
      })
    })
  },
  { needs: ['interactiveTx'] },
)
