import { afterAll, beforeAll, expect, it } from 'vitest'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker } from '../../../src/base/ports/waker.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { createPusher, defaultPushSettings } from '../../../src/work/queues/push/pusher.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { Memory, Places } from '../../../src/webhooks/engine/limits/limits.ts'
import type { Sender } from '../../../src/webhooks/sending/sender.ts'
import { createSigner } from '../../../src/webhooks/signing/sign.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { sealer } from '../../support/encryption.ts'

const mebibyte = 1024 * 1024
const queues = 12
let world: World
beforeAll(async () => {
  world = await createWorld()
})
afterAll(() => world.close())

/** Answers nothing until it is told to stop. */
const hangs: Sender = {
  send: ({ cancel }) =>
    new Promise((resolve) => {
      cancel?.add(() => resolve({ kind: 'error', reason: 'aborted', message: '', durationMs: 0 }))
    }),
  close: async () => {},
}

it('large messages for targets that hang are bounded for the process, those that wait for a place among them', async () => {
  const { db } = world
  const rules = { sealer, policy: { allowInsecure: true } }
  for (let n = 0; n < queues; n++) {
    await configureQueue(db, `large-${n}`, { target: { url: 'http://one.example/' } }, { rules })
    const dataText = `"${'x'.repeat(mebibyte - 2)}"`
    await sendMessages(
      db,
      `large-${n}`,
      Array.from({ length: 6 }, () => ({ dataText })),
    )
  }
  const ports = createSystemPorts()
  const memory = new Memory(4 * mebibyte)
  const pusher = createPusher({
    ...{ db, ports, sender: hangs, createSigner, sealer },
    bounds: { memory, places: new Places({ clock: ports.clock, total: 2, perHost: 2 }) },
    settings: { ...defaultPushSettings, stopGraceMs: 100 },
    attach: () => createWaker({ ports }),
  })
  const inHand = async (): Promise<number> => {
    const [row] = await world.sql<{ count: number }>(
      `select count(*)::integer as count from millrace.messages where state = 'leased'`,
    )
    return row!.count
  }
  await pusher.look()
  await expect.poll(inHand, { timeout: 20_000 }).toBeGreaterThanOrEqual(queues)
  // whatever else could be claimed has time to
  await sleep(ports.clock, 1_000)
  expect(await inHand()).toBeLessThan(queues + 10)
  await pusher.stop()
  expect(memory.roomFor(0)).toBe(Infinity)
}, 60_000)
