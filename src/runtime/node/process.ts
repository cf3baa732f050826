import { assertMigratedByName } from '../../postgres/db/migrate/assert-up-to-date.ts'
import { findLostData } from '../../postgres/db/migrate/lost-data.ts'
import { createCoalescer } from '../doorbell/coalesce.ts'
import { aroundStatements } from '../drains/around-statements.ts'
import type { Dispatcher, Work } from '../host/dispatcher.ts'
import { createRemote } from '../host/remote.ts'
import { createResources, type Resources, type ResourcesSetup } from '../host/resources.ts'
import type { AppOptions } from '../../server/http/context.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import { defaultGraceMs, type StopOrder } from '../../base/ports/stop-order.ts'
import { anyQueue } from '../../base/ports/waker.ts'
import { continueOffsets } from '../../events/streams/continue-offsets.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { notify } from '../../postgres/wakes/notify.ts'
import { openWarningSender } from '../../webhooks/sending/node-warning-sender.ts'
import { firstTurns } from './first-turns.ts'
import { openNotifier } from './open-notifier.ts'
import { passWakesOn } from './pass-wakes-on.ts'
import { readiness } from './readiness.ts'
import { startDelivery, type DeliverySetup, type RunningDelivery } from './start-delivery.ts'
import { startJobs, type RunningJobs } from './start-jobs.ts'
import { startSchedules } from './start-schedules.ts'
import { workerName } from './worker-name.ts'

/** The options of {@link startProcess}. */
export interface ProcessSetup extends Pick<DeliverySetup, 'onAttempt' | 'onPush' | 'onClaim' | 'engine'> {
  /** False: it only listens, for requests that wait, and leaves all work to others. */
  deliver: boolean
  /** Whose jobs it runs. Default: none. */
  deployment?: Deployment
  /** The only jobs of the deployment that it runs. Default: all. */
  jobs?: Deployment['jobs']
  /** Called when the tables are known to fit, before anything starts. If it throws, nothing does. */
  check?: () => Promise<void>
}

/** A long-lived process. */
export interface RunningProcess extends Dispatcher {
  notifier: Notifier
  stop(order?: StopOrder): Promise<void>
}

/** An app's loops ask twice at the start, before and after LISTEN works. That is about this many statements. */
const startStatements = 24
const startWaitMs = 300

/** The resources of a process. Open the sealer with `openSealer`. */
export function processResources(
  setup: Omit<ResourcesSetup, 'openSender'> & Required<Pick<ResourcesSetup, 'sealer'>>,
): Resources {
  return createResources({ ...setup, openSender: openWarningSender })
}

/**
 * Starts the loops of `serve`, `forward`, `dev` or `app.start()`: webhooks, the targets of queues, schedules, jobs and
 * cleaning up. If it throws, none of them is left running.
 *
 * @throws NOT_MIGRATED; DATABASE_UNAVAILABLE
 */
export async function startProcess(resources: Resources, setup: ProcessSetup): Promise<RunningProcess> {
  const { settings, ports, formats } = resources
  const { deployment, jobs: own = deployment?.jobs } = setup
  const db = deployment ? { ...resources.db, worker: workerName('app') } : resources.db
  await assertMigratedByName(db)
  // a role with custom grants may not read all that this needs
  const lost = await findLostData(db).catch(() => null)
  if (lost !== null) ports.log.error({}, lost)
  await setup.check?.()
  await deployment?.sync(db)
  await tellOfGap(resources)
  if (!setup.deliver) return startListener(resources)
  // jobs don't wait behind the other loops
  const background = deployment ? aroundStatements(db, firstTurns(startWaitMs, startStatements)) : db
  const delivery = startDelivery({
    engine: setup.engine,
    onAttempt: setup.onAttempt,
    onPush: setup.onPush,
    onClaim: setup.onClaim,
    deployment: deployment && {
      app: deployment.app,
      version: deployment.version,
      hash: deployment.hash,
      jobs: own,
    },
    formatKeys: deployment?.formatKeys,
    onRouted: () => passing?.ringForRuns(),
    db: background,
    settings,
    ports,
    formats,
    sealer: await resources.sealer(),
  })
  const passing = own?.size === deployment?.jobs.size ? undefined : passWakesOn(resources, delivery.notifier)
  const loops = { db, ports, notifier: (passing ?? delivery).notifier, poll: settings.poll }
  const schedules = startSchedules({ ...loops, db: background })
  let jobs: RunningJobs | undefined
  const running = processOf(resources, delivery, async (order) => {
    await Promise.all([
      jobs?.stop(order),
      schedules.stop(),
      delivery.stop({ withinMs: defaultGraceMs, order }),
    ])
  })
  try {
    jobs =
      deployment &&
      (await startJobs({ ...loops, background, deployment, jobs: own, stopGraceMs: defaultGraceMs }))
  } catch (error) {
    await running.stop()
    throw error
  }
  return passing?.around(running) ?? running
}

/** A process that leaves all work to others. It doesn't wait for the database. */
export function startListener(resources: Resources): RunningProcess {
  const notifier = openNotifier(resources)
  const remote = createRemote(resources)
  notifier.start()
  return {
    ...{ ...remote, notifier, api: apiOf(resources, notifier) },
    stop: async () => void (await Promise.all([remote.stop(), notifier.close()])),
  }
}

/**
 * The dispatcher of loops that are running.
 *
 * @param stopLoops called once
 */
export function processOf(
  resources: Resources,
  { notifier, metrics, delivery }: RunningDelivery,
  stopLoops: (order?: StopOrder) => Promise<void>,
): RunningProcess {
  const shutdown = new AbortController()
  const rings = createCoalescer(resources.ports.clock, (work) => wakeLoops(notifier, work))
  let stopped: Promise<void> | undefined
  let isListening = notifier.mode === 'listening'
  notifier.onMode((mode) => void (isListening = mode === 'listening'))
  return {
    notifier,
    mode: () => notifier.mode,
    // one that may sleep can stop listening before a transaction commits
    isNeeded: () => !isListening || resources.settings.sleep !== null,
    wake(work) {
      if (shutdown.signal.aborted) return
      if (work.isRing === true) return rings.add(work)
      if (notifier.mode !== 'listening') return wakeLoops(notifier, work)
      notifier.expectWake?.()
      // the database notifies a listener of everything but a free place within the concurrency of a queue with a target
      if (work.isOnlyQueues === true) rings.add(work)
    },
    api: {
      ...apiOf(resources, notifier),
      delivery,
      metrics: () => metrics.text(),
      shutdown: shutdown.signal,
    },
    stop(order) {
      shutdown.abort()
      rings.flush()
      return (stopped ??= stopLoops(order))
    },
  }
}

function wakeLoops(notifier: Notifier, { streamIds, isOnlyQueues }: Work): void {
  if (streamIds !== 'all') for (const id of streamIds) notifier.ring(`s${id}`)
  else notifier.ring(isOnlyQueues === true ? anyQueue : 'all')
}

/** What the HTTP API can only do beside a notifier. */
function apiOf({ db }: Resources, notifier: Notifier): Partial<AppOptions> {
  return {
    attach: notifier.attach,
    channels: { notify: (...given) => notify(db, ...given), listen: (...given) => notifier.listen(...given) },
    ready: () => readiness(db, notifier),
    onWebhookChange: ({ id }) => notifier.ring(`w${id as `wh_${string}`}`),
  }
}

async function tellOfGap({ db, ports }: Resources): Promise<void> {
  const gap = await continueOffsets(db)
  if (gap !== null)
    ports.log.warn(
      gap,
      'The database failed over, or was restored or copied. Its last commits may be lost, so offsets continue after a gap',
    )
}
