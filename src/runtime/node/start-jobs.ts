import { sql } from 'drizzle-orm'
import { droppedAdvice, findDroppedJobs } from '../../admin/health/dropped-jobs.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { Deployment, DeploymentState } from '../../work/jobs/deployment.ts'
import { countsStarts } from '../../work/jobs/limits.ts'
import {
  AttemptContext,
  handlersOf,
  hasDeadlines,
  sharesLimits,
  type LocalJob,
} from '../../work/jobs/local-job.ts'
import { answerDueProbes, probeDueInMs } from '../../work/jobs/probes.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { StopOrder } from '../../base/ports/stop-order.ts'
import { anyQueue, createWaker, defaultPolls, type Polls, type Waker } from '../../base/ports/waker.ts'
import { ClaimPace } from '../../work/queues/work/claim-pace.ts'
import { resolveOptions } from '../../work/queues/work/options.ts'
import { runWorker, type WorkerParts } from '../../work/queues/work/work-queue.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import type { Around } from '../drains/around-statements.ts'
import { cancelOverdue } from './cancel-overdue.ts'
import { firstTurns } from './first-turns.ts'
import { recur, type TaskReport } from './recurring.ts'
import { routeInApp } from './route-in-app.ts'
import { watchCancelled, type CancelWatch } from './watch-cancelled.ts'
import { watchJobs } from './watch-jobs.ts'

/** The options of {@link startJobs}. */
export interface JobsSetup {
  db: Db
  /** @internal For the loops that no run waits for at the start. Default: `db`. */
  background?: Db
  ports: Ports
  /** That of `startDelivery`, which creates the runs for events. */
  notifier: Notifier
  deployment: Deployment
  /** @internal The only jobs that get a worker. It still routes the events of all, and keeps their deadlines. Default: all. */
  jobs?: Deployment['jobs'] | undefined
  /** How often to poll if no wakes arrive. Default: from a second to a minute. */
  poll?: Polls
  /** How long `stop` waits for handlers before it aborts their signals. Default: 30,000. */
  stopGraceMs?: number
}

/** The running jobs of this process. */
export interface RunningJobs {
  /** Runs with steps stop after their current step. Otherwise like a worker's `stop`. */
  stop(order?: StopOrder): Promise<void>
}

/** A little more than declare_app.sql gives the newer deployment to show a sign of life. */
const contestMs = 605_000
/** About as long as it takes to connect to a distant database. */
const firstClaimWaitMs = 100
/** Workers don't poll: `watchJobs` does that for all of them. */
const noPolls: Polls = { minMs: Infinity, maxMs: Infinity }

/**
 * Stores the declarations, and runs a worker for each job. If nothing is due and wakes arrive, it sends no statements.
 *
 * @throws what `Deployment.sync` throws
 */
export async function startJobs(setup: JobsSetup): Promise<RunningJobs> {
  const {
    db,
    ports,
    notifier,
    deployment,
    poll = defaultPolls,
    background = db,
    jobs = deployment.jobs,
  } = setup
  const stopping = new AbortController()
  const workers = new Map<string, Worker>()
  /** By the subject of their queue, whose number changes if the tables are created again. */
  const wakers = new Map<string, Waker>()
  const firstClaims = firstTurns(firstClaimWaitMs)
  let contestAt = -Infinity
  let lastState: Standing['state']

  function attachWorkers(queueIds: Record<string, number>): void {
    const before = new Map(wakers)
    wakers.clear()
    for (const [name, id] of Object.entries(queueIds)) {
      const known = workers.get(name)
      const worker =
        known ??
        startWorker(
          { ...setup, cancelWatch, firstClaims },
          jobs.get(name)!,
          deployment.routings?.has(name) ? routing.caughtUp : undefined,
        )
      workers.set(name, worker)
      wakers.set(`q${id}`, worker.waker)
      if (known !== undefined && before.get(`q${id}`) !== known.waker) known.waker.wake()
    }
  }

  async function look(): Promise<TaskReport> {
    await deployment.sync(db)
    const standing = await showLife(db, deployment.hash, jobs)
    const report = await actOn(standing)
    // both the process that has come later and the one that it has replaced
    if (standing.state && standing.state !== lastState) await warnOfDropped(background, deployment, ports)
    lastState = standing.state
    const { probeInMs = null } = standing
    if (probeInMs === null) return report
    if (probeInMs <= 0) await answerDueProbes(db, deployment.version)
    return { ...report, nextDueInMs: Math.min(Math.max(0, probeInMs), report.nextDueInMs ?? Infinity) }
  }

  async function actOn({ state, queueIds }: Standing): Promise<TaskReport> {
    deployment.learn(state)
    if (state === null && !deployment.isSynced) return { nextDueInMs: 0, active: false }
    if (queueIds !== undefined && !stopping.signal.aborted) attachWorkers(queueIds ?? {})
    if (state !== 'replaced') {
      // if it is replaced again, the ten minutes start at once
      contestAt = -Infinity
      return { nextDueInMs: null, active: false }
    }
    if (ports.clock.now() >= contestAt) {
      await deployment.contest(db, true)
      contestAt = ports.clock.now() + contestMs
    }
    return { nextDueInMs: contestAt - ports.clock.now(), active: false }
  }

  if (await deployment.sync(db)) notifier.ring('all')
  const task = { name: 'jobs', notifier, ports, poll, signal: stopping.signal }
  const cancelWatch = watchCancelled(db, task)
  const routing = routeInApp({ ...task, db, deployment })
  const looking = recur({ ...task, concerns: (subject) => subject === 't', run: look })
  const watching = watchJobs(background, wakers, task)
  const cancelling = [...deployment.jobs.values()].some(hasDeadlines)
    ? cancelOverdue(background, task)
    : undefined
  const offWake = notifier.onWake((subject) => wakers.get(subject)?.wake())
  return {
    async stop(order) {
      stopping.abort()
      offWake()
      for (const { ending } of workers.values()) ending.abort(order)
      await Promise.all([
        looking,
        watching,
        cancelling,
        routing.ended,
        ...Array.from(workers.values(), ({ ended }) => ended),
      ])
      cancelWatch.stop()
    },
  }
}

interface WorkerSetup extends JobsSetup {
  cancelWatch: CancelWatch
  firstClaims: Around
}

interface Worker {
  waker: Waker
  ending: AbortController
  ended: Promise<void>
}

interface Standing {
  state?: DeploymentState | null
  /** By name; absent if the database belongs to another environment. */
  queueIds?: Record<string, number> | null
  /** When a probe of `millrace doctor` is due; null: there is none. */
  probeInMs?: number | null
}

async function showLife(db: Db, hash: string, jobs: Deployment['jobs']): Promise<Standing> {
  const [row] = await runQuery<{ standing: string }>(
    db,
    sql`select json_build_object('state', ${qualified(db, 'note_deployment')}(${hash}::text), 'queueIds', (
        select json_object_agg(n.name, ${qualified(db, 'ensure_queue')}(n.name))
        from json_array_elements_text(${JSON.stringify([...jobs.keys()])}::text::json) n (name)),
        'probeInMs', ${probeDueInMs(db)})::text as standing
      where ${belongsToEnvironment(db)}`,
  )
  return JSON.parse(row?.standing ?? '{}') as Standing
}

async function warnOfDropped(db: Db, deployment: Deployment, { log }: Ports): Promise<void> {
  const jobs = await findDroppedJobs(db, [...deployment.jobs.keys()])
  if (jobs.length > 0)
    log.warn(
      { jobs },
      `Crons and events have stopped for these jobs: a running process has them, but a later one doesn't declare them. ${droppedAdvice}`,
    )
}

function startWorker(setup: WorkerSetup, job: LocalJob, after: Promise<unknown> | undefined): Worker {
  const { ports, notifier } = setup
  const ending = new AbortController()
  // unlike `notifier.attach`, this lets the database sleep
  const waker = createWaker({ ports, polls: noPolls, modes: notifier, seat: notifier.agenda.join() })
  const start = (): Promise<void> => work(setup, job, waker, ending)
  return { waker, ending, ended: after?.then(start) ?? start() }
}

async function work(
  setup: WorkerSetup,
  job: LocalJob,
  waker: Waker,
  stopping: AbortController,
): Promise<void> {
  const { db, ports, notifier, stopGraceMs, cancelWatch } = setup
  const { name: queue, leaseMs, timeoutMs } = job
  // the database must not be left to sleep while a handler runs
  const seat = notifier.agenda.join()
  let running = 0
  seat.rest(Infinity)
  // a run that calls another, or ends and answers its caller, is a write like any other
  const onWork = (): void => void (notifier.mode !== 'listening' && notifier.ring(anyQueue))
  const handler: WorkerParts['handler'] = async (message, context, limit) => {
    const mayContinue = (): boolean => {
      if (limit !== undefined) limit.endsAt = ports.clock.now() + timeoutMs!
      return !stopping.signal.aborted
    }
    if (running++ === 0) {
      seat.busy()
      cancelWatch.setBusy(true)
    }
    try {
      return await job.handler(
        message,
        new AttemptContext(context, { db, mayContinue, hasTimeLimit: limit !== undefined, onWork }),
      )
    } finally {
      if (--running === 0) {
        cancelWatch.setBusy(false)
        seat.active()
        seat.rest(Infinity)
      }
    }
  }
  const options = resolveOptions({
    ports,
    concurrency: handlersOf(job),
    // Larger claims and acknowledgements make up for saving results. Runs that are claimed ahead count towards a limit,
    // and deadlines would take them for started.
    prefetch:
      countsStarts(job) || sharesLimits(job) || hasDeadlines(job)
        ? 0
        : Math.min(1000, handlersOf(job) * (job.concurrency ? 1 : 3)),
    leaseMs,
    timeoutMs,
    stopGraceMs,
    pollMs: null,
  })
  let claims = 0
  const inTurn: Around = (claim) => (claims++ === 0 ? setup.firstClaims(claim) : claim())
  const ofJob = {
    onSettled: onWork,
    onKeyPassed: onWork,
    cancelled: cancelWatch.runs,
    inTurn,
    pace: new ClaimPace(),
    isListening: () => notifier.mode === 'listening',
  }
  await runWorker({ db, queue, handler, options: { ...options, ...ofJob }, stopping }, waker)
  seat.leave()
}
