import { ownFormatAdvice, refusalAdvice, type SendRefusal } from '../../base/errors/send-refusal.ts'
import { tryRing } from '../doorbell/try-ring.ts'
import type { LeftRequests } from '../drains/drain.ts'
import type { LeftTo } from '../drains/find-work.ts'
import type { Allowance } from '../../webhooks/engine/limits/allowance.ts'
import { advise } from './advise.ts'
import { createForwarderCheck } from './check-forwarder.ts'
import type { DrainSetup } from './drain-setup.ts'

/** Between the rings of an app's drains. It also ends the circle if the doorbell's address is the app's own. */
const pauseMs = 5_000

/** For each app: when its drains last rang. */
const rungAt = new WeakMap<object, number>()

/**
 * For a drain that may not send (W6). It wakes the forwarder, which knows nothing of what jobs and schedules write while it
 * sleeps, and it logs if nobody will take the work. If the doorbell doesn't answer, a timer starts a drain that rings again.
 *
 * @param start makes a request beside the drain's statements
 */
export function leaveRequests(
  setup: DrainSetup,
  refusal: SendRefusal,
  start: (request: () => Promise<void>) => void,
): LeftRequests {
  const { settings, ports, queue } = setup
  const mayRingAgain =
    queue !== undefined && settings.doorbell.url !== null && settings.doorbell.secret !== null
  const isPaused = (): boolean => ports.clock.now() - (rungAt.get(settings) ?? -Infinity) < pauseMs
  let hasNews = !isPaused()
  /** Who has to take the work that no ring has followed yet. */
  let owed: LeftTo | null = null

  async function ring(leftTo: LeftTo, allowance: Allowance): Promise<void> {
    const answer = await tryRing(settings.doorbell, ports, { streamIds: 'all' })
    const waits = `Deliveries wait. ${refusalAdvice[refusal]}`
    if (leftTo === 'started app') advise(ports, 'warn', {}, `${waits} ${ownFormatAdvice}`)
    else if (leftTo === 'sleeper' && answer === null) advise(ports, 'warn', {}, waits)
    if (leftTo !== 'forwarder' && answer === null && mayRingAgain && allowance.spend())
      await createForwarderCheck(setup)()
  }
  return {
    noteNews: () => void (hasNews = true),
    saw(leftTo) {
      if (leftTo === null || hasNews) owed = leftTo
      hasNews &&= leftTo === null
    },
    ring(allowance, isLast) {
      const leftTo = owed
      if (leftTo === null || (!isLast && isPaused()) || allowance.spare < 1) return
      allowance.spend()
      owed = null
      rungAt.set(settings, ports.clock.now())
      start(() => ring(leftTo, allowance))
    },
  }
}
