import type { Clock } from '../../../base/ports/ports.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import type { Environment } from '../../../admin/settings/settings.ts'
import type { Wake, WakeQueue } from '../wake-queue.ts'
import { hasObjects, objectsOf, schedulerNumber, type ObjectCall, type Timed } from './namespace.ts'

/** Before each further try of a call. Together, they leave most of `queueMs` to the calls. */
const pausesMs = [100, 300, 900]

/** The objects in MILLRACE_OBJECTS as a queue; undefined: there are none. */
export function objectQueueOf(env: Environment, clock: Clock): WakeQueue | undefined {
  if (!hasObjects(env)) return undefined
  const uploadedAt = uploadTimeOf(env)
  return {
    scalesAtOnce: true,
    async send(body, { delaySeconds = 0 } = {}) {
      const at = delaySeconds > 0 ? clock.date().getTime() + delaySeconds * 1000 : 0
      const send = withTimes({ ...(body as Wake), ...(uploadedAt && { uploadedAt }) }, at)
      await tellScheduler(env, clock, { send })
    },
  }
}

/** A deploy can reset the scheduler, which fails the calls that are under way. So it tries again: a call may arrive twice. */
export async function tellScheduler(env: Environment, clock: Clock, call: ObjectCall): Promise<void> {
  const objects = objectsOf(env)
  for (let failures = 0; ; failures++) {
    try {
      return void (await objects.call(schedulerNumber, call))
    } catch (error) {
      const pauseMs = pausesMs[failures]
      if (pauseMs === undefined || (error as { overloaded?: boolean } | null)?.overloaded === true)
        throw error
      await sleep(clock, pauseMs)
    }
  }
}

/** When the version was uploaded; 0: unknown. */
export function uploadTimeOf(env: Environment): number {
  return Date.parse((env.CF_VERSION_METADATA as { timestamp?: string } | undefined)?.timestamp ?? '') || 0
}

/** An alarm is exact and has no longest delay, so each timer is kept until its own time. */
function withTimes({ timer, later = [], ...wake }: Wake, at: number): Timed[] {
  if (timer === undefined) return [{ wake, at }]
  return [timer, ...later].map((one) => ({ wake: { ...wake, timer: one }, at: one.at }))
}
