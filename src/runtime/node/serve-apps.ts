// What a forwarder does for the jobs and formats of apps, whose code it doesn't have.
import { sql } from 'drizzle-orm'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { passingRefused } from '../../postgres/db/set-aside.ts'
import { earlier } from '../../base/ports/earlier.ts'
import { ringFor } from '../doorbell/ring-app.ts'
import { routeEvents } from '../../work/jobs/route-events.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { anyQueue } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { recurFor, type RecurringTask } from './recurring.ts'
import { wakeForFormats, type FormatWakesSetup } from './wake-for-formats.ts'

/** The options of {@link serveApps}. */
export interface AppsSetup
  extends Pick<RecurringTask, 'poll' | 'signal'>, Pick<FormatWakesSetup, 'formatKeys'> {
  notifier: RecurringTask['notifier'] & Pick<Notifier, 'ring'>
  db: Db
  ports: Ports
  /** Signs the requests that wake an app. */
  rootKey: string | null
  /** Events have become runs. */
  onRouted?: (() => void) | undefined
}

/** An app starts a drain for its own writes, so it gets this long to do that. */
const graceMs = 250
/** How often it looks at a busy consumer, whose next message may also be deleted, without a wake. */
const whileBusyMs = 1_000
/** The pause between two requests to an app. It doubles while none of its waiting runs starts. */
const pauses = { minMs: 1_000, maxMs: 300_000 }

/**
 * Creates the runs for events, and wakes serverless apps when a run is due. It does nothing before the first `start`, so
 * a database without jobs pays nothing for it. `startFormats` is the same for webhooks with a format in code.
 */
export function serveApps(setup: AppsSetup): {
  start(): void
  startFormats(): void
  ended(): Promise<unknown>
} {
  let loops: Promise<unknown> | undefined
  let forFormats: Promise<void> | undefined
  return {
    start: () => void (loops ??= Promise.all([routeInLoop(setup), wakeInLoop(setup)])),
    startFormats: () => void (forFormats ??= wakeForFormats(setup)),
    ended: () => Promise.all([loops, forFormats]),
  }
}

function routeInLoop(setup: AppsSetup): Promise<void> {
  const { db, notifier } = setup
  const whileHeld = createBackoff({ minMs: 50, maxMs: 1_000 })
  return recurFor({ ...setup, name: 'events for jobs' }, async (isInDoubt) => {
    const {
      routed = 0,
      more = false,
      held = false,
      alerts = 0,
      forApps = false,
      triggers = [],
      retryInMs = null,
    } = (await passingRefused(db, setup.ports, (timeoutMs) => routeEvents(db, timeoutMs))) ?? {}
    if (!held || routed > 0) whileHeld.reset()
    if ((routed > 0 || forApps) && notifier.mode !== 'listening') notifier.ring(anyQueue)
    if (routed > 0 || isInDoubt) setup.onRouted?.()
    if ((alerts > 0 || isInDoubt) && notifier.mode !== 'listening') notifier.ring('all')
    const subjects = triggers.map(([streamId, queueId, isBusy]) =>
      isBusy && notifier.mode === 'listening' ? `q${queueId}` : `s${streamId}`,
    )
    const restMs = subjects.some((subject) => subject.startsWith('q')) ? whileBusyMs : null
    return {
      nextDueInMs: more ? 0 : earlier(held ? whileHeld.next() : restMs, retryInMs),
      active: routed > 0,
      subjects,
    }
  })
}

/** A serverless app with jobs. */
interface App {
  url: string
  queueIds: number[]
  /** Null: no run waits. */
  dueInMs: number | null
  /** When the first message of each job that is due became so. It changes if the app gets on. */
  progress: string | null
}

function wakeInLoop(setup: AppsSetup): Promise<void> {
  const { clock } = setup.ports
  const rings = new Map<string, Pick<App, 'progress'> & { at: number; pauseMs: number }>()

  /** Returns after how many milliseconds to look at the app again. */
  async function wakeIfDue({ url, dueInMs, progress }: App): Promise<number> {
    const last = rings.get(url)
    const isStuck = last?.progress === progress
    const pauseMs = isStuck ? last.pauseMs : pauses.minMs
    const inMs = Math.max((dueInMs ?? Infinity) + graceMs, (last?.at ?? -Infinity) + pauseMs - clock.now())
    if (inMs > 0) return inMs
    rings.set(url, { progress, at: clock.now(), pauseMs: Math.min(2 * pauseMs, pauses.maxMs) })
    await ringFor('Jobs', url, setup.rootKey, setup.ports)
    return pauses.minMs
  }
  return recurFor({ ...setup, name: 'waking apps', restMs: graceMs }, async () => {
    const apps = await findApps(setup.db)
    const inMs = Math.min(...(await Promise.all(apps.map(wakeIfDue))))
    const subjects = apps.flatMap(({ queueIds }) => [anyQueue, ...queueIds.map((id) => `q${id}`)])
    return { nextDueInMs: inMs === Infinity ? null : inMs, active: false, subjects }
  })
}

async function findApps(db: Db): Promise<App[]> {
  const rows = await runQuery<{ app: string }>(
    db,
    sql`select json_build_object('url', d.url, 'queueIds', json_agg(j.queue_id),
        'dueInMs', ceil(extract(epoch from min(w.o_due_at) - clock_timestamp()) * 1000.0),
        'progress', (json_agg(w.o_due_at order by j.queue_id) filter (where w.o_due_at <= clock_timestamp()))::text)::text as app
      from ${db.tables.jobs} j join ${db.tables.deployments} d on d.id = j.deployment_id
      left join ${qualified(db, 'waiting_queues')}(1, true) w on w.o_queue_id = j.queue_id
      where j.retired_at is null and d.url is not null and ${belongsToEnvironment(db)}
      group by d.url`,
  )
  return rows.map(({ app }) => JSON.parse(app) as App)
}
