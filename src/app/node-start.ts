import type { Db } from '../db/port.ts'
import { openSealer } from '../node/open-sealer.ts'
import { readiness } from '../node/readiness.ts'
import { ringAfterChange } from '../node/ring-after-change.ts'
import { startDelivery, type RunningDelivery } from '../node/start-delivery.ts'
import { startJobs } from '../node/start-jobs.ts'
import { startSchedules } from '../node/start-schedules.ts'
import type { EdgeOptions } from '../edge/parts.ts'
import { notify } from '../wakes/notify.ts'
import type { ProcessSetup, Running } from './platform.ts'

/** How long handlers and deliveries have to finish: Docker kills after 10 s. */
const withinMs = 8_000

/** Does all the work of an app in this process: jobs, webhooks, crons and housekeeping. */
export async function startProcess({ db, settings, ports, deployment }: ProcessSetup): Promise<Running> {
  const delivery = startDelivery({ db, settings, ports, sealer: await openSealer(settings, ports.log) })
  const { notifier } = delivery
  const schedules = startSchedules({ db, ports, notifier, poll: settings.poll })
  const jobs = await startJobs({
    db,
    ports,
    notifier,
    deployment,
    poll: settings.poll,
    stopGraceMs: withinMs,
  })
  const shutdown = new AbortController()
  const onNewWork = ringAfterChange({ db, ports, doorbell: settings.doorbell, notifier })
  let stopped: Promise<void> | undefined
  function ring(): void {
    if (notifier.mode !== 'listening') notifier.ring('all')
  }
  async function stop(): Promise<void> {
    shutdown.abort()
    await Promise.all([jobs.stop(), schedules.stop(), delivery.stop({ withinMs })])
  }
  return {
    // one that may sleep can stop listening before a transaction commits
    deliver: Object.assign(ring, {
      isNeeded: () => notifier.mode !== 'listening' || settings.sleep !== null,
    }),
    edge: { ownDb: () => db, api: { ...apiOf(db, delivery), onNewWork, shutdown: shutdown.signal } },
    stop: () => (stopped ??= stop()),
  }
}

/** What the HTTP API can only do beside a LISTEN connection. */
function apiOf(db: Db, { notifier, metrics, delivery }: RunningDelivery): EdgeOptions['api'] {
  return {
    delivery,
    attach: notifier.attach,
    metrics: () => metrics.text(),
    ready: () => readiness(db, notifier),
    channels: { notify: (...given) => notify(db, ...given), listen: (...given) => notifier.listen(...given) },
  }
}
