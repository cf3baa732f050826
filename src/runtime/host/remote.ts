import { createCoalescer } from '../doorbell/coalesce.ts'
import type { Ring } from '../doorbell/ring.ts'
import { tryRing } from '../doorbell/try-ring.ts'
import type { TimerHandle } from '../../base/ports/ports.ts'
import { allWork, type Dispatcher } from './dispatcher.ts'
import type { Resources } from './resources.ts'

/** The pauses before a failed ring is repeated. They are few, because they keep a script from exiting. */
const retryMs = [1_000, 4_000]

/**
 * The dispatcher of a web process or a script. A worker that listens hears of its writes from the database. For one that
 * sleeps or polls, it rings MILLRACE_DOORBELL_URL, at most ten times a second.
 */
export function createRemote({
  settings: { doorbell },
  ports,
}: Pick<Resources, 'settings' | 'ports'>): Dispatcher & { stop(): Promise<void> } {
  const { clock } = ports
  const underWay = new Set<Promise<unknown>>()
  const rings = createCoalescer(clock, send)
  let retries = 0
  let retry: TimerHandle | undefined

  function send(ring: Ring): void {
    const ringing = tryRing(doorbell, ports, ring).then((answer) => {
      underWay.delete(ringing)
      if (answer === null) retryLater()
    })
    underWay.add(ringing)
  }
  /** One ring stands for all that have failed meanwhile. */
  function retryLater(): void {
    if (retry !== undefined || retries === retryMs.length) return
    retry = clock.setTimeout(() => {
      retry = undefined
      rings.add(allWork)
    }, retryMs[retries++]!)
  }
  return {
    isRemote: true,
    isNeeded: () => doorbell.url !== null,
    wake(work) {
      retries = 0
      if (doorbell.url !== null) rings.add(work)
    },
    async stop() {
      rings.flush()
      await Promise.all(underWay)
      if (retry !== undefined) clock.clearTimeout(retry)
      retry = undefined
    },
  }
}
