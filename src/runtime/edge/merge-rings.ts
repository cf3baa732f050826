import type { Ring } from '../doorbell/ring.ts'
import { ringMs } from '../doorbell/ring-doorbell.ts'
import { tryRing, type DoorbellTarget, type RingPorts } from '../doorbell/try-ring.ts'
import { longestPauseMs, mergeWakes } from './merge-wakes.ts'

/** For this long after a forwarder has said that it listens, publishes share rings. The first after a pause never waits. */
const trustMs = 10_000
/** Between shared rings. If the forwarder has just died, an event waits up to this much longer for its drain. */
const pauseMs = 125
/** A publish may wait a pause for its ring, and another to learn the outcome. With both, it gives up no later than with a ring of its own. */
const sharedRingMs = ringMs - pauseMs - longestPauseMs

/** Returns whether the forwarder has answered a ring that was sent after this call. It never rejects. */
export type RingForwarder = (ring: Ring) => Promise<boolean>

/**
 * Lets the publishes of an instance share rings while the forwarder listens. Postgres has told it of the events already, so the ring
 * only finds out whether it is alive. A forwarder that sleeps, polls or doesn't answer is rung at once, by every write.
 *
 * @param timeLeftMs of the caller's invocation
 */
export function mergeRings(
  target: DoorbellTarget,
  ports: RingPorts,
  timeLeftMs: () => number,
): RingForwarder {
  const { clock } = ports
  let trustedUntil = -Infinity

  async function send(ring: Ring, timeoutMs?: number): Promise<boolean> {
    const answer = await tryRing(target, ports, ring, timeoutMs)
    trustedUntil = answer?.mode === 'listening' ? clock.now() + trustMs : -Infinity
    return answer !== null
  }
  const share = mergeWakes(clock, timeLeftMs, (streamIds) => send({ streamIds }, sharedRingMs), {
    pauseMs: () => pauseMs,
    mostFallbacks: Infinity,
  })
  // Postgres doesn't notify of every other write, such as one that makes room in a queue with a target
  return (ring) =>
    ring.streamIds !== 'all' && clock.now() < trustedUntil ? share(ring.streamIds) : send(ring)
}
