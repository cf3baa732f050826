import { setTimeout as realSleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll } from 'vitest'
import { defineApp } from '../../../../src/app/entries/node-app.ts'
import type { JobDeclaration } from '../../../../src/work/jobs/declarations.ts'
import type { Millrace } from '../../../../src/millrace.ts'
import { systemClock } from '../../../../src/base/ports/system-ports.ts'
import { createRunHandler } from '../../../../src/work/steps/run-handler.ts'
import type { Step } from '../../../../src/work/steps/step.ts'
import { connectListening } from '../../../runtime/edge/support/driven-forwarder.ts'
import {
  DrivenPlatform,
  publicUrl,
  type Code,
  type PlatformOptions,
} from '../../../runtime/edge/support/driven-platform.ts'
import { DrivenProcess } from '../../../runtime/edge/support/driven-process.ts'
import { withFormats } from '../../../webhooks/own-formats/support/deploys.ts'
import type { TestDatabase } from '../../../support/database.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { contendDatabase, type ContendedDatabase } from './contended-database.ts'
import { turnOffAnnouncements } from './no-announcements.ts'

/**
 * Who does the work. Only a process and drains can reach `platform.endpoints`, so use those for webhooks and targets.
 * Drains have a platform's queue, and no cron. An app that a forwarder wakes has neither, and has the format `legacy`.
 */
export type Way = 'a started app' | 'a process' | 'drains' | 'an app that a forwarder wakes'

/** The jobs of an app, by name. */
export type Jobs = Record<
  string,
  Omit<JobDeclaration, 'name'> & { run(run: { data: unknown; step: Step }): unknown }
>

/** An installation with driven time, in which nothing repairs a lost wake: no other traffic, polls or announcements. */
export interface Stage {
  way: Way
  platform: DrivenPlatform
  database: ContendedDatabase
  /** The library in a web process or a function. Its writes wake whoever does the work. */
  store: Millrace
  /** Nobody hears of what `work` writes with `platform.quietStore` or `platform.sql`. */
  unheard<T>(work: () => Promise<T>): Promise<T>
  /** Makes every loop look for work once, or starts a drain. */
  wake(): Promise<void>
}

/** Long enough for all that a start causes. */
const startMs = 5_000

const usualOptions: Partial<Record<Way, PlatformOptions>> = {
  drains: { queue: {} },
  'an app that a forwarder wakes': { app: withFormats('legacy'), env: { MILLRACE_PUBLIC_URL: publicUrl } },
}

/** Returns a function that sets up a stage on an empty database, and ends the one before. */
export function useStage(): (way: Way, jobs?: Jobs, options?: PlatformOptions) => Promise<Stage> {
  let created: TestDatabase
  let database: ContendedDatabase
  const closers: (() => Promise<unknown>)[] = []

  async function end(): Promise<void> {
    for (const close of closers.splice(0).toReversed()) await close()
  }
  beforeAll(async () => {
    created = await createMigratedDatabase()
    await turnOffAnnouncements(created.url)
    database = await contendDatabase(created.url)
  })
  afterEach(end)
  afterAll(async () => {
    await database.close()
    await created.drop()
  })
  return async (way, jobs = {}, options = usualOptions[way] ?? {}) => {
    await end()
    const platform = new DrivenPlatform(database, options)
    closers.push(database.empty, () => platform.close())
    const code = Object.keys(jobs).length === 0 ? undefined : codeOf(platform, jobs)
    const stage = stageOf(way, platform, database)
    if (way === 'a started app') closers.push(await startApp(stage, jobs))
    else if (way === 'a process') platform.serve(code)
    else if (way === 'an app that a forwarder wakes') {
      await platform.cron()
      platform.serve()
    } else {
      platform.code = code
      await stage.wake()
    }
    await platform.advance(startMs)
    return stage
  }
}

function stageOf(way: Way, platform: DrivenPlatform, database: ContendedDatabase): Stage {
  return {
    ...{ way, platform, database },
    store: way === 'drains' ? platform.store : platform.quietStore,
    async unheard(work) {
      database.isMuted = true
      const result = await work()
      await platform.advance(0)
      database.isMuted = false
      return result
    },
    async wake() {
      if (way === 'drains') return platform.store.deliver()
      // A process ignores a stream that had no webhooks until it hears of any webhook, so that wake comes first.
      await platform.sql(`select pg_notify('millrace.wake', s.subject) from (
        values ('wwh_none'), ('t') union all select 'q' || id from millrace.queues union all select 's' || id from millrace.streams) s (subject)`)
    },
  }
}

function codeOf({ quietStore: { transaction, batch } }: DrivenPlatform, jobs: Jobs): Code {
  return ({ ports }) => ({
    jobs: Object.entries(jobs).map(([name, { run, ...settings }]) => ({
      ...{ name, ...settings },
      handler: createRunHandler({
        ...{ name, ports, transaction, batch },
        run: ({ message, step }) => run({ data: JSON.parse(message.dataText), step }),
      }),
    })),
  })
}

/** An app takes no clock, so the system's tells the driven time until the returned function is called. */
async function startApp({ platform, database }: Stage, jobs: Jobs): Promise<() => Promise<void>> {
  const process = new DrivenProcess('app', platform)
  const realClock = { ...systemClock }
  platform.processes.push(process)
  Object.assign(systemClock, process.ports.clock)
  // otherwise, time would stand still until the app's first statement
  process.ports.clock.setTimeout(() => {}, 0)
  const app = defineApp({ db: connectListening(process, database, platform.time), log: process.ports.log })
  for (const [name, { run, on = [], ...settings }] of Object.entries(jobs)) {
    const events = on.map(({ stream, types = [] }) => ({ stream, types }))
    app.job(name, { ...settings, on: events }, run)
  }
  await whileTimePasses(platform, app.start())
  return () => whileTimePasses(platform, app.close()).finally(() => Object.assign(systemClock, realClock))
}

/** Unlike `time.finish`, it also waits for real work that nobody holds, such as an import. */
async function whileTimePasses(platform: DrivenPlatform, work: Promise<void>): Promise<void> {
  const settled = Promise.allSettled([work])
  while ((await Promise.race([settled, realSleep(1)])) === undefined) await platform.advance(20)
  return work
}
