import { setTimeout as delay } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { getQueueStats } from '../../../src/work/queues/queue-stats.ts'
import {
  startForwarderProcess,
  type ForwarderProcess,
} from '../../webhooks/delivery/support/forwarder-process.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { extent } from '../../support/extent.ts'
import type { ReceivedRequest } from '../../support/receiver.ts'
import { sealer, withKey } from '../../support/encryption.ts'

const count = extent(600, 10_000)
const keys = 100
const limits = { concurrency: 20, rateLimit: 100 }

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

/** Functions of a platform without processes, called again and again until the test is over. */
function startEdge(): void {
  const { db, url } = world
  const edge = createEdge(createSystemPorts(), { openDb: () => ({ ...db, close: async () => {} }) })
  const env = {
    DATABASE_URL: url,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_SUBREQUESTS: '1000',
  }
  let isOver = false
  const running = (async () => {
    while (!isOver) {
      await edge.drainAll(env, 5_000)
      await delay(100)
    }
  })()
  world.onClose(() => {
    isOver = true
    return running
  })
}

function startForwarder(): ForwarderProcess {
  const forwarder = startForwarderProcess(world.url, { MILLRACE_LEASE_MS: '4000' })
  world.onClose(() => forwarder.kill())
  return forwarder
}

/** The longest that this process stood still: what came meanwhile is counted together when it goes on. */
function watchPauses(): () => number {
  let [last, longestMs] = [performance.now(), 0]
  const timer = setInterval(() => {
    const now = performance.now()
    longestMs = Math.max(longestMs, now - last - 10)
    last = now
  }, 10)
  world.onClose(() => clearInterval(timer))
  return () => longestMs
}

/** The most requests that came in any second. */
function busiestSecond(requests: readonly ReceivedRequest[]): number {
  let from = 0
  return Math.max(
    ...requests.map(({ at }, index) => {
      while (requests[from]!.at <= at - 1000) from++
      return index - from + 1
    }),
  )
}

it('a target sees no more than its limits from two forwarders and two edge instances, and every message in order, though one is killed (Q1, Q2, Q7)', async () => {
  const rules = { sealer, policy: { allowInsecure: true } }
  await configureQueue(world.db, 'work', { ...limits, target: { url: world.receiver.url } }, { rules })
  const longestPauseMs = watchPauses()
  let most = 0
  world.receiver.answer(() => {
    most = Math.max(most, world.receiver.open())
    return { until: delay(50) }
  })
  const [killed, other] = [startForwarder(), startForwarder()]
  await Promise.all([killed.ready(), other.ready()])
  for (const _ of [1, 2]) startEdge()
  for (let n = 0; n < count; n += 200) {
    const messages = Array.from({ length: 200 }, (_, i) => ({ dataText: `${n + i}`, key: `k${i % keys}` }))
    await sendMessages(world.db, 'work', messages)
  }
  const arrived = new Map<string, number>()
  const note = ({ headers, body }: ReceivedRequest): void => {
    const id = String(headers['webhook-id'])
    if (!arrived.has(id)) arrived.set(id, (JSON.parse(String(body)) as { data: number }).data)
  }
  await world.receiver.waitFor(count / 4, 200_000)
  await killed.kill()
  await expect
    .poll(() => getQueueStats(world.db, 'work'), { timeout: 300_000, interval: 500 })
    .toMatchObject({ ready: 0, delayed: 0, blocked: 0, leased: 0, dead: 0 })

  const { requests } = world.receiver
  requests.forEach(note)
  expect(arrived.size).toBe(count)
  const order = [...arrived.values()]
  for (let key = 0; key < keys; key++) {
    const ofKey = order.filter((n) => n % keys === key)
    expect(ofKey).toEqual(ofKey.toSorted((a, b) => a - b))
  }
  expect(most).toBeLessThanOrEqual(limits.concurrency)
  expect(busiestSecond(requests)).toBeLessThanOrEqual(limits.rateLimit * (1.1 + longestPauseMs() / 1000))
}, 600_000)
