import { expect, vi } from 'vitest'
import type { Db, TxOption } from '../../../../src/postgres/db/port.ts'
import { renewLock } from '../../../../src/work/locks/hold.ts'
import { readLock } from '../../../../src/work/locks/read-lock.ts'
import { tryAcquireLock } from '../../../../src/work/locks/try-acquire.ts'
import { createMillrace } from '../../../../src/millrace.ts'
import { startDelivery } from '../../../../src/runtime/node/start-delivery.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import { createDelivery } from '../../../../src/webhooks/engine/attempt/attempt.ts'
import { createNodeSender } from '../../../../src/webhooks/sending/node-sender.ts'
import { createNodeSigner } from '../../../../src/webhooks/signing/node-sign.ts'
import { drain } from '../../../webhooks/delivery/support/drain.ts'
import { freshName } from '../../../server/http/suite/target.ts'
import { startReceiver } from '../../../support/receiver.ts'
import { sealer } from '../../../support/encryption.ts'

const text = `ä 😀 \\n '"`
const items = [
  { type: 'a', key: 'NULL', data: text },
  { type: 'a', data: 2 },
]
const stored = [items[0], { key: null, data: 2 }]
const recent: unknown = expect.toSatisfy((date: Date) => Math.abs(date.getTime() - Date.now()) < 600_000)

/** Writes and reads the values that settings can change: times, fractions, nulls in lists, and texts. */
export async function expectUsualValues(db: Db, options: TxOption = {}): Promise<string> {
  const [name, store] = [freshName(), createMillrace({ db })]
  await store.stream(name).publishMany([items[0]!, { ...items[1]!, tenant: 'NULL' }], options)
  const queue = store.queue(name)
  await store.topic(name).bind(name, options)
  await store.topic(name).publish([items[0]!], options)
  await queue.sendMany([items[1]!, { data: 3, key: 'k', delayMs: 500_000, dedupeKey: 'd' }], options)
  expect(await queue.peek('ready', options)).toMatchObject(stored)
  expect(await queue.peek('delayed', options)).toMatchObject([{ type: null, sentAt: recent, dueAt: recent }])
  await queue.configure({ keyRateLimit: 1000 / 3 }, options)
  expect(await queue.stats(options)).toMatchObject({
    keyRateLimit: 1000 / 3,
    createdAt: recent,
    oldestReadyAt: recent,
  })
  const schedule = await store.schedules.put(
    name,
    { target: { kind: 'queue', name }, cron: '0 0 4 3 *', data: 1 },
    options,
  )
  expect(schedule).toMatchObject({ createdAt: recent, lastAt: null })
  expect(schedule.nextAt?.toISOString()).toMatch(/-03-04T00:00:00.000Z$/)
  const lock = await tryAcquireLock(db, name, { ttlMs: 60_000, ...options })
  const renewed = await renewLock(db, lock!, { ttlMs: 60_000, ...options })
  expect([lock?.until, renewed, (await readLock(db, name, options))?.until]).toEqual([recent, recent, recent])
  return name
}

/** Reads, claims and settles what {@link expectUsualValues} has committed. */
export async function expectUsualWork(db: Db, name: string): Promise<void> {
  const store = createMillrace({ db })
  const { events } = await store.stream(name).read()
  expect(events).toMatchObject(stored)
  expect(events.map(({ tenant }) => tenant ?? null)).toEqual([null, 'NULL'])
  const queue = store.queue(name)
  const { messages } = await queue.claim({ limit: 2 })
  expect(messages).toMatchObject([{ sentAt: recent }, { sentAt: recent }])
  await store.batch((tx) => [
    queue.fail([{ ...messages[0]!, reason: text }], { tx }),
    queue.retry([messages[1]!], { tx }),
  ])
  expect(await queue.deadLetters()).toMatchObject([{ reason: text, diedAt: recent }])
  expect(await queue.get(messages[1]!.id)).toMatchObject({ state: 'delayed', lastError: null })
}

/** Delivers two events in order, after a failed attempt. */
export async function expectUsualDelivery(db: Db, by: 'drain' | 'forwarder'): Promise<void> {
  const [stream, ports, policy] = [freshName(), createSystemPorts(), { allowInsecure: true }]
  const store = createMillrace({ db, webhooks: { targets: policy } })
  const receiver = await startReceiver()
  receiver.answerNext({ status: 500 })
  await store.webhooks.create({
    stream,
    url: receiver.url,
    scheduleMs: [0, 0],
    ordering: 'stream',
    allTenants: true,
  })
  await store.stream(stream).publishMany(items)
  const sender = createNodeSender({ policy })
  const delivery = createDelivery({ sender, createSigner: createNodeSigner, sealer, ports })
  const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  const forwarder = by === 'forwarder' ? startDelivery({ db, settings, sealer, ports }) : undefined
  try {
    await vi.waitFor(async () => {
      if (by === 'drain')
        await drain({ db, ports, delivery, environment: null, budgetMs: 60_000, cause: 'cron' })
      const bodies: unknown[] = receiver.requests.map(({ body }) => JSON.parse(String(body)))
      expect(bodies).toMatchObject([{ data: text }, { data: text }, { data: 2 }])
    }, 25_000)
  } finally {
    await forwarder?.stop({ withinMs: 5_000 })
    await Promise.all([sender.close(), receiver.close()])
  }
}
