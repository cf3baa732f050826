import type { Db } from '../../../../src/postgres/db/port.ts'
import type { Deployment } from '../../../../src/work/jobs/deployment.ts'
import {
  startDelivery,
  type DeliverySetup,
  type RunningDelivery,
} from '../../../../src/runtime/node/start-delivery.ts'
import { startJobs } from '../../../../src/runtime/node/start-jobs.ts'
import { startSchedules } from '../../../../src/runtime/node/start-schedules.ts'
import { readSettings, type Environment } from '../../../../src/admin/settings/settings.ts'
import { targetPolicyOf } from '../../../../src/webhooks/sending/targets/allowed-targets.ts'
import type { DrivenDatabase } from './driven-database.ts'
import type { DrivenProcess } from './driven-process.ts'
import type { DrivenTime } from './driven-time.ts'
import { sealer } from '../../../support/encryption.ts'

/** What delivers in a forwarder of the last release, which takes its sender as a part of `shared`. */
export interface DeliveryCode {
  createSharedDelivery(setup: DeliverySetup, databases: () => []): object
  startDelivery(setup: DeliverySetup & { shared: object }): RunningDelivery
}

/** Runs a forwarder in a process, until that ends. */
export function forwardIn(
  process: DrivenProcess,
  database: DrivenDatabase,
  time: DrivenTime,
  env: Environment,
  loaded?: Promise<Deployment>,
  earlier?: DeliveryCode,
): void {
  const settings = readSettings(env)
  const db = { ...connectListening(process, database, time), environment: settings.environment }
  const setup = { db, settings, ports: process.ports, sealer }
  const sender = process.openSender(targetPolicyOf(settings))
  const { notifier } =
    earlier?.startDelivery({
      ...setup,
      shared: { ...earlier.createSharedDelivery(setup, () => []), sender },
    }) ?? startDelivery({ ...setup, sender })
  startSchedules({ db, notifier, ports: process.ports })
  void loaded?.then((deployment) => startJobs({ db, notifier, ports: process.ports, deployment }))
}

/** The database of a long-lived process. Time stands still until its notifications have arrived. */
export function connectListening(process: DrivenProcess, database: DrivenDatabase, time: DrivenTime): Db {
  const db = process.connect(database)
  const connectDirect: Db['connectDirect'] = async () => {
    const session = await time.hold(db.connectDirect())
    let heard = 0
    // Postgres sends a session its notifications before the end of its next answer
    time.onRest(() => {
      if (process.isRunning && heard < database.statements())
        void time.hold(session.execute('').catch(() => {}))
      heard = database.statements()
    })
    process.onEnd(() => time.hold(session.close()))
    return {
      query: (text, values) => time.hold(session.query(text, values)),
      execute: (script) => time.hold(session.execute(script)),
      onNotification: (listener) =>
        session.onNotification((...told) => process.hear(() => listener(...told))),
      onClose: (listener) => session.onClose((error) => process.hear(() => listener(error))),
      close: () => time.hold(session.close()),
    }
  }
  return { ...db, connectDirect }
}
