import { describe, expect, it, vi } from 'vitest'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Millrace } from '../../src/millrace.ts'
import { appWith, useApps } from './support/apps.ts'

const apps = useApps()

/** A store, and every handle that it leads to. */
function handlesOf(store: Millrace): object[] {
  const made = [
    store.stream('a'),
    store.stream('a').consumer('b'),
    store.queue('c'),
    store.topic('d'),
    store.lock('e'),
  ]
  return [store, ...made, ...Object.values(store).filter((member) => typeof member === 'object')]
}

describe('the handles of app.store', () => {
  it('read no setting until they are called', () => {
    const env = vi.fn<() => object>(() => ({}))
    handlesOf(appWith({}, { env }).store)
    expect(env).not.toHaveBeenCalled()
  })

  it('have all members of the library', () => {
    const app = apps.create()
    const membersOf = (store: Millrace) =>
      handlesOf(store).map((handle) => Object.keys(handle).toSorted().join())
    expect(membersOf(app.store).toSorted()).toEqual(membersOf(runtimeOf(app).connect().store).toSorted())
  })

  it('work if they were taken before there were settings, and again after close', async () => {
    const env: Record<string, string> = {}
    const app = appWith(env)
    const { tenants, stream, queue, batch, db, notifier } = app.store
    const { publish, consumer } = stream('kept')
    const [reader, mail] = [consumer('reader'), queue('kept')]
    env.DATABASE_URL = apps.url()
    for (const count of [1, 2]) {
      await tenants.put('acme', {})
      await batch((tx) => [
        publish({ type: 'made', data: count }, { tx }),
        mail.send({ data: count }, { tx }),
      ])
      expect((await reader.read()).events).toHaveLength(count)
      expect(await db.drizzle.select().from(db.tables.tenants)).toHaveLength(1)
      expect(notifier.mode).not.toBe('closed')
      await app.close()
    }
  })

  it('reject an invalid name at once', () => {
    const { stream, queue, topic, lock } = appWith({}).store
    for (const open of [stream, queue, topic, lock, stream('a').consumer])
      expect(() => open('')).toThrow(expect.objectContaining({ code: 'INVALID_NAME' }))
    expect(() => stream('a', { tenant: 'acme' } as never)).toThrow('tenant')
  })
})
