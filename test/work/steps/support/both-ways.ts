import { expect } from 'vitest'
import type { Run } from '../../../../src/base/api/run.ts'
import type { App, AppOptions, EventJob } from '../../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../../src/base/ports/system-ports.ts'
import { describeInTurns, type InTurn } from '../../../support/taking-turns.ts'
import { useShop, ways } from './app-hosts.ts'

/** An app whose jobs run in one of the `ways`. */
export interface Opened {
  app: App
  way: string
  /** The facts and the message of each warning. */
  warnings: [Record<string, unknown>, string][]
  /** Call it after the declarations. */
  start(): Promise<void>
  /** Waits until the run has this state; by default, until it has ended. */
  until(job: EventJob, run: { id: number }, state?: Run['state']): Promise<Run>
}

const until: Opened['until'] = async (job, { id }, state) => {
  await expect.poll(async () => (await job.get(id))?.state).toMatch(state ?? /succeeded|failed/)
  return (await job.get(id))!
}

/** Declares tests for a started app and for drains, on one database. With the `it` that it passes, the two take turns in the short form. */
export function describeBothWays(
  declare: (open: (options?: AppOptions) => Opened, it: InTurn) => void,
): void {
  const shop = useShop()
  describeInTurns(Object.entries(ways), 'in %s', ([way, start], it) => {
    declare((options) => {
      const warnings: Opened['warnings'] = []
      const log = { ...silentLog, warn: (...given: unknown[]) => void warnings.push(given as never) }
      const app = shop.create({ log, ...options })
      return { app, way, warnings, until, start: () => start(app) }
    }, it)
  })
}
