import type { Db } from '../../postgres/db/port.ts'
import { chooseTimeoutMs } from '../../work/jobs/choose.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import { offerEvents, type Offer } from '../../work/jobs/offer-events.ts'
import {
  routeChosen,
  routingConcurrency,
  routingPauseMs,
  type RoutingParts,
} from '../../work/jobs/route-chosen.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { anyQueue } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'
import { recurFor, type RecurringTask } from './recurring.ts'

/** The options of {@link routeInApp}. */
export interface AppRoutingSetup extends Pick<RecurringTask, 'poll' | 'signal'> {
  db: Db
  ports: Ports
  notifier: Notifier
  deployment: Deployment
}

/** The routing of a started app. */
export interface AppRouting {
  /** The events that waited at the start have had their first turn. They may cancel or replace runs that are due. */
  caughtUp: Promise<unknown>
  ended: Promise<unknown>
}

const afterErrorMs = 1_000

/**
 * Routes the events of jobs with `runOptions` or `cancelOn`, until the signal aborts. A slow job doesn't hold up the others.
 * An app without such jobs sends no statement for this.
 */
export function routeInApp(setup: AppRoutingSetup): AppRouting {
  const { db, ports, notifier, deployment, signal } = setup
  const routings = deployment.routings ?? new Map<string, string>()
  if (routings.size === 0) return { caughtUp: Promise.resolve(), ended: Promise.resolve() }
  const admit = (): number | null => (signal.aborted ? null : chooseTimeoutMs)
  const parts: RoutingParts = { db, ports, admit, concurrency: routingConcurrency }
  const whileHeld = createBackoff({ minMs: 50, maxMs: 1_000 })
  const busy = new Map<string, Promise<void>>()
  let lookAgain = (): void => {}
  let onCaughtUp = (_first: Promise<unknown>): void => {}
  const caughtUp = new Promise((resolve) => (onCaughtUp = resolve))

  async function routeJob({ name, pages }: Offer['jobs'][number]): Promise<void> {
    // the database must not be left to sleep meanwhile
    const seat = notifier.agenda.join()
    seat.busy()
    try {
      await routeChosen(deployment.jobs.get(name)!, routings.get(name)!, pages, parts)
      if (notifier.mode !== 'listening') notifier.ring(anyQueue)
    } catch (error) {
      ports.log.warn({ job: name, err: error }, 'Could not route events to a job; retrying later')
      await sleep(ports.clock, await routingPauseMs(db, name, error, afterErrorMs), signal)
      if (mayHaveCommitted(error) && notifier.mode !== 'listening') notifier.ring(anyQueue)
    }
    busy.delete(name)
    lookAgain()
    seat.active()
    seat.leave()
  }

  const task = {
    ...setup,
    name: 'events for the code of jobs',
    onStart: (wake: () => void) => (lookAgain = wake),
  }
  const looking = recurFor(task, async () => {
    try {
      const { jobs, more, streamIds } = await offerEvents(
        db,
        [...routings].filter(([name]) => !busy.has(name)),
      )
      const due = jobs.filter(({ pages }) => pages.length > 0)
      const isHeld = due.length < jobs.length
      for (const job of due) busy.set(job.name, routeJob(job))
      if (!isHeld) whileHeld.reset()
      return {
        nextDueInMs: more ? 0 : isHeld ? whileHeld.next() : null,
        active: due.length > 0,
        subjects: streamIds.map((id) => `s${id}`),
      }
    } finally {
      onCaughtUp(Promise.all(busy.values()))
    }
  })
  return {
    caughtUp: Promise.race([caughtUp, looking]),
    ended: looking.then(() => Promise.all(busy.values())),
  }
}
