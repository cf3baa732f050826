import { vi } from 'vitest'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { startDelivery, type RunningDelivery } from '../../../../src/runtime/node/start-delivery.ts'
import { startSchedules } from '../../../../src/runtime/node/start-schedules.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import { createSystemPorts, silentLog } from '../../../../src/base/ports/system-ports.ts'
import { createWorld, type World } from '../../../webhooks/delivery/support/world.ts'
import { createDrivenClock, type DrivenClock } from '../../../support/clock.ts'
import { startStatementProxy, type StatementProxy } from './statement-proxy.ts'
import { sealer } from '../../../support/encryption.ts'

/** All loops of a forwarder on a clock that a test drives, behind a door that counts. */
export interface IdleProcess {
  world: World
  door: StatementProxy
  clock: DrivenClock
  delivery: RunningDelivery
  /** What it has logged as warnings. */
  warnings: string[]
  /** Moves the clock on by `ms`; whenever a timer rings, it stands still until the database has answered. */
  pass(ms: number): Promise<void>
  /** Drives the clock until the condition holds; resolves with the clock milliseconds that took. */
  until(met: () => unknown, options?: { stepMs?: number; atMostMs?: number }): Promise<number>
  /** Resolves once nothing has been asked, and no connection opened, for a while. */
  quiet(): Promise<void>
  close(): Promise<void>
}

export async function startIdleProcess(env: Record<string, string> = {}): Promise<IdleProcess> {
  const world = await createWorld()
  const door = await startStatementProxy(world.url)
  const clock = createDrivenClock()
  const db = createNodePostgresDb({ url: door.through(world.url), applicationName: 'idle process' })
  const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1', ...env })
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_facts: object, message: string) => void warnings.push(message) }
  // the largest, so that polls come early rather than late
  const ports = { ...createSystemPorts(log), clock, random: () => 0 }
  const delivery = startDelivery({ db, settings, sealer, ports })
  const schedules = startSchedules({ db, notifier: delivery.notifier, ports, poll: settings.poll })
  return {
    world,
    door,
    clock,
    delivery,
    warnings,
    async pass(ms) {
      const end = clock.now() + ms
      // what is under way may have no timer, and the clock would jump to the end
      await quiet(door, 8)
      while (clock.now() < end) {
        // a process that falls asleep has no timer until its session has ended, which takes real time
        await vi.waitUntil(() => delivery.notifier.mode !== 'sleeping' || clock.pending() > 0, {
          timeout: 30_000,
          interval: 5,
        })
        await clock.advance(Math.min(clock.nextIn() ?? ms, end - clock.now()))
        await quiet(door, 8)
      }
    },
    until: (met, options) => drive({ clock, door }, met, options),
    quiet: () => quiet(door, 50),
    async close() {
      const stopping = Promise.all([schedules.stop(), delivery.stop({ withinMs: 100 })])
      let stopped = false
      void stopping.finally(() => (stopped = true))
      await drive({ clock, door }, () => stopped, { stepMs: 100, atMostMs: Infinity })
      await db.close()
      await door.close()
      await world.close()
    },
  }
}

/**
 * Resolves once nothing has been asked, and no connection made, for so many turns of the event loop: a machine
 * that stands still for a moment makes no turns.
 */
async function quiet(door: StatementProxy, forTurns: number): Promise<void> {
  const asked = (): string => `${door.statements.length} ${door.accepted()}`
  let [before, turns] = [asked(), 0]
  await vi.waitFor(
    () => {
      turns = door.busy() || asked() !== before ? 0 : turns + 1
      before = asked()
      if (turns < forTurns) throw new Error('still at work')
    },
    { timeout: 30_000, interval: 5 },
  )
}

/** Stands still while the database is at work, so that a busy machine does not look like a slow program. */
async function drive(
  { clock, door }: Pick<IdleProcess, 'clock' | 'door'>,
  met: () => unknown,
  { stepMs = 5, atMostMs = 60_000 }: { stepMs?: number; atMostMs?: number } = {},
): Promise<number> {
  const from = clock.now()
  const endAt = Date.now() + 60_000
  while (!met()) {
    if (clock.now() - from > atMostMs || Date.now() > endAt)
      throw new Error(`not within ${clock.now() - from} ms of the clock: ${met.toString()}`)
    if (!door.busy()) await clock.advance(stepMs)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  return clock.now() - from
}
