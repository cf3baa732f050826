import { sql } from 'drizzle-orm'
import type { WorkerCode } from '../../admin/health/workers.ts'
import { createDatabaseClock } from '../../postgres/db/database-clock.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { StopOrder } from '../../base/ports/stop-order.ts'
import { createWaker, type Seat } from '../../base/ports/waker.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import { versionOf } from '../../work/jobs/deployment.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { targetPolicyOf } from '../../webhooks/sending/targets/allowed-targets.ts'
import { createDelivery, type AttemptReport, type Delivery } from '../../webhooks/engine/attempt/attempt.ts'
import type { ClaimReport } from '../../webhooks/engine/claim/claim-report.ts'
import { Engine, type EngineBounds } from '../../webhooks/engine/engine.ts'
import {
  defaultEngineSettings,
  shortLease,
  type EngineSettings,
} from '../../webhooks/engine/limits/settings.ts'
import { Memory, Places } from '../../webhooks/engine/limits/limits.ts'
import { claimInLoop } from '../../webhooks/engine/loop.ts'
import type { LocalFormats } from '../../webhooks/sending/formats/own-format.ts'
import type { Sender } from '../../webhooks/sending/sender.ts'
import { openWarningSender } from '../../webhooks/sending/node-warning-sender.ts'
import { createNodeSigner } from '../../webhooks/signing/node-sign.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { runHousekeeping } from './housekeeping.ts'
import { memoryBytes } from './memory-bytes.ts'
import { createMetrics, type Metrics } from './metrics.ts'
import { openNotifier } from './open-notifier.ts'
import { Presence } from './presence.ts'
import { relayWhilePolling } from './relay-while-polling.ts'
import { serveApps } from './serve-apps.ts'
import { startPush, type PushSetup } from './start-push.ts'
import { watchUnannouncedEvents } from './unannounced-events.ts'
import { workerName } from './worker-name.ts'
import { ofStartDelivery } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'

/** The options of {@link startDelivery}. */
export interface DeliverySetup {
  db: Db
  settings: Settings
  sealer: Sealer | null
  ports: Ports
  /** @internal The formats of an app. */
  formats?: LocalFormats | undefined
  engine?: Partial<EngineSettings>
  onAttempt?: (report: AttemptReport) => void
  onPush?: PushSetup['onPush']
  onClaim?: (report: ClaimReport) => void
  /** @internal Events have become runs. */
  onRouted?: (() => void) | undefined
  /** @internal Default: one with Node's connections. */
  sender?: Sender | undefined
  /** @internal Those of the deployment whose formats it has. Default: none. */
  formatKeys?: readonly string[] | undefined
  /** @internal Of the app that it runs in. Default: it is a forwarder. */
  deployment?: WorkerCode | undefined
}

/** The running notifier and delivery engine of this process. */
export interface RunningDelivery {
  notifier: Notifier
  metrics: Metrics
  /** Makes single delivery attempts without the engine, for test events. */
  delivery: (installationId: string) => Delivery
  /**
   * Stops claiming, finishes or aborts requests in flight, writes the outcomes, and ends the LISTEN connection.
   */
  stop(options: {
    withinMs: number
    /** @internal It comes first. */
    order?: StopOrder | undefined
  }): Promise<void>
}

/** Starts to listen and to deliver. */
export function startDelivery(given: DeliverySetup): RunningDelivery {
  assertArguments(ofStartDelivery, [given])
  const worker = given.db.worker ?? workerName('forwarder')
  const setup = { ...given, db: { ...given.db, worker } }
  const { db, settings, ports } = setup
  const presence = new Presence({ ...setup, code: setup.deployment ?? { version: versionOf(process.env) } })
  const unannounced = settings.sleep ? watchUnannouncedEvents(ports.log) : undefined
  const notifier = openNotifier({ ...setup, onProven: presence.onProven, onRing: unannounced?.onRing })
  const bounds = boundsOf(setup)
  const { places } = bounds
  const sender =
    setup.sender ??
    openWarningSender({ policy: targetPolicyOf(settings), waitingHosts: () => places.waitingHosts }, ports)
  const metrics = createMetrics({
    db,
    mode: () => notifier.mode,
    clock: ports.clock,
    sending: () => places.taken,
  })
  const onAttempt = (report: AttemptReport): void => {
    metrics.onAttempt(report)
    if (report.attempt === 1) unannounced?.onAttempt(report.event)
    setup.onAttempt?.(report)
  }
  const { sealer, formatKeys = [] } = setup
  const clock = createDatabaseClock(db, ports)
  const sending = { sender, createSigner: createNodeSigner, sealer, ports: { ...ports, clock } }
  const delivery = createDelivery({ ...sending, onAttempt, formats: setup.formats })
  const engine = new Engine({
    db,
    ports,
    delivery,
    settings: {
      ...defaultEngineSettings,
      leaseMs: settings.leaseMs,
      ...(settings.hasShortLease && shortLease),
      ...setup.engine,
    },
    environment: settings.environment,
    keyIds: sealer?.keyIds,
    formatKeys,
    bounds,
    onTime(databaseMs, askedAt) {
      clock.learn(databaseMs, askedAt)
      unannounced?.onLook(databaseMs)
    },
    onTakeover: metrics.onTakeover,
  })
  const waker = createWaker({ ports, polls: settings.poll, modes: notifier, seat: seatOf(notifier, engine) })
  const onClaim = (report: ClaimReport): void => {
    presence.learn(report.foreignEnvironment === null)
    setup.onClaim?.(report)
  }
  const isListening = (): boolean => notifier.mode === 'listening'
  const claiming = claimInLoop({ engine, waker, onWake: notifier.onWake, isListening, ports, onClaim })
  const stopping = new AbortController()
  const task = { ports, notifier, signal: stopping.signal }
  const housekeeping = runHousekeeping(db, task)
  const { poll, rootKey } = settings
  const apps = serveApps({ ...task, db, poll, rootKey, formatKeys, onRouted: setup.onRouted })
  const push = startPush({
    ...{ ...sending, db, notifier, bounds, onTime: clock.learn },
    poll,
    leaseMs: settings.leaseMs,
    onPush: setup.onPush,
    onJobs: apps.start,
    onFormats: apps.startFormats,
  })
  presence.follow(notifier)
  unannounced?.follow(notifier)
  relayWhilePolling(db, notifier, ports)
  notifier.start()
  return {
    notifier,
    metrics,
    delivery,
    async stop({ order, ...options }) {
      presence.stop()
      waker.close()
      const pushed = push.stop(order)
      stopping.abort()
      await Promise.all([claiming, housekeeping, apps.ended()])
      const onCutOff = (webhooks: string[]): void =>
        ports.log.warn({ webhooks }, 'Cut off deliveries at the end of graceMs; they will be sent again')
      await Promise.all([
        engine.stop(order === undefined ? options : { withinMs: order.leftMs(), onCutOff }),
        pushed,
      ])
      await leaveToOthers(setup, notifier)
      await Promise.all([sender.close(), notifier.close()])
    },
  }
}

function boundsOf({ ports: { clock }, engine }: DeliverySetup): EngineBounds {
  const { maxSends, maxSendsPerHost, maxBytes } = {
    ...defaultEngineSettings,
    maxBytes: memoryBytes() / 8,
    ...engine,
  }
  return {
    places: new Places({ clock, total: maxSends, perHost: maxSendsPerHost }),
    memory: new Memory(maxBytes),
  }
}

/**
 * Tells the other forwarders to look for events again. They skipped new events for the webhooks that this one was working
 * on. A sleeping database has no such events. The same statement takes this one off the list of workers.
 */
async function leaveToOthers({ db, ports }: DeliverySetup, { mode }: Notifier): Promise<void> {
  if (mode === 'sleeping') return
  const leave = sql`with gone as (delete from ${db.tables.workers} w where w.name = ${db.worker}::text)
    select ${qualified(db, 'wake_forwarders')}()`
  await endsWithin(ports.clock, 1_000, runQuery(db, leave))
}

/** While lanes work, the loop waits, but the process isn't idle. The last lane can end without waking the loop. */
function seatOf(notifier: Notifier, engine: Engine): Seat {
  const seat = notifier.agenda.join()
  let restsUntil: number | undefined
  function update(dueAt?: number): void {
    restsUntil = dueAt
    if (dueAt === undefined || engine.active > 0) seat.busy()
    else seat.rest(dueAt)
  }
  engine.onRest(() => update(restsUntil))
  return { ...seat, busy: update, rest: update }
}
