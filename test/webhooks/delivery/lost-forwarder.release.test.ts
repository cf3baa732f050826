import { afterEach, beforeEach, expect, it } from 'vitest'
import { startMillraceProcess, type MillraceProcess } from '../../support/millrace-process.ts'
import { createGate } from '../../support/receiver.ts'
import { createWorld, offsetOf, type World } from './support/world.ts'

const serve = ['serve', '--deliver', '--host', '127.0.0.1', '--port', '0']

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

async function start(args: string[], leaseMs = ''): Promise<MillraceProcess> {
  const env = {
    DATABASE_URL: world.url,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_ROOT_KEY: 'Root-key-0123456789',
    MILLRACE_LEASE_MS: leaseMs,
  }
  const started = startMillraceProcess({ args, env })
  world.onClose(() => started.kill())
  await started.said('Listening for notifications')
  return started
}

/** Returns the offsets of two events, once the request for the first one hangs. */
async function holdWebhook(): Promise<number[]> {
  await world.webhook({ timeoutMs: 30_000 })
  const gate = createGate()
  world.onClose(gate.open)
  world.receiver.answerNext({ until: gate.opened })
  const offsets = await world.publish(['k', 'k'])
  await world.receiver.waitFor(1, 20_000)
  return offsets
}

it.each([
  ['forward', 'SIGKILL', ['forward']],
  ['serve --deliver', 'SIGSTOP', serve],
])('a forwarder takes over from `%s` after %s, long before 30 seconds (W1)', async (_, signal, args) => {
  const lost = await start(args)
  const offsets = await holdWebhook()
  await start(['forward'])
  process.kill(lost.pid, signal)
  await world.receiver.waitFor(3, 15_000)
  expect(world.receiver.requests.map(offsetOf)).toEqual([offsets[0], ...offsets])
})

it('MILLRACE_LEASE_MS sets the lease of a forwarder, without a grace period', async () => {
  await start(['forward'], '300000')
  await holdWebhook()
  const leases = await world.sql(
    `select ends_at > now() + interval '4 minutes' as "isLong", graced_ids from millrace.webhook_leases`,
  )
  expect(leases).toEqual([{ isLong: true, graced_ids: null }])
})
