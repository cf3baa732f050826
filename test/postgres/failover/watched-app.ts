import { setTimeout as pause } from 'node:timers/promises'
import { vi } from 'vitest'
import { defineApp, type App, type AppOptions } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import {
  inTransactionOf,
  type TransactionSource,
} from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { send, transact } from '../../work/steps/support/clients.ts'
import { createGate } from '../../support/receiver.ts'
import { rootKey } from '../../app/support/apps.ts'
import { withKey } from '../../support/encryption.ts'

/** Longer than any bound of D3 on a busy machine, and shorter than the five minutes after a failed self-test. */
export const patience = { timeout: 90_000, interval: 200 }

/** As many transaction steps as a pool of 5 lets run at once. */
export const places = 4

/** How an app reaches its database, and does its work. */
export interface Setup extends Pick<AppOptions, 'db'> {
  /** For `step.transaction`. Default: Millrace's own. */
  client?: TransactionSource
  inDrains?: boolean
}

/** An app with a job whose transaction step adds a row to `public.effects`. */
export interface WatchedApp {
  app: App
  /** The messages of its log. */
  logged: string[]
  /** The runs whose steps have begun, once for each attempt. */
  begun: string[]
  /** The runs whose steps have committed. */
  done: string[]
  /** The job `write`. By its name, a run is `slow` in a statement, or `idle` between two. */
  send(name: string): Promise<unknown>
  /** Steps wait in their transactions until `letGo`. */
  hold(): void
  letGo(): void
  /** Leaves idle connections in the pool of the app's own calls, and in that of its steps. */
  fillPools(): Promise<void>
  start(): Promise<void>
  close(): Promise<void>
}

export function createWatchedApp(url: string, { db, client, inDrains = false }: Setup): WatchedApp {
  const [logged, begun, done]: [string[], string[], string[]] = [[], [], []]
  const note = (_facts: object, message: string): void => void logged.push(message)
  const app = defineApp({ db, log: { debug() {}, info: note, warn: note, error: note } })
  const env = {
    DATABASE_URL: url,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_ALLOWED_TARGETS: '127.0.0.1/32',
    // only wakes can pass a test
    MILLRACE_POLL_MIN_MS: '3600000',
    MILLRACE_POLL_MAX_MS: '3600000',
  }
  runtimeOf(app).setHost(() => ({ env }))
  let gate: ReturnType<typeof createGate> | undefined
  const job = app.job('write', { concurrency: places }, async ({ data, step }) => {
    const name = String(data)
    await transact(step, 'write', client, async (tx) => {
      await send(tx, `insert into public.effects values ('${name}')`)
      begun.push(name)
      await gate?.opened
      if (name.startsWith('slow')) await send(tx, 'select pg_catalog.pg_sleep(16)::text')
      if (name.startsWith('idle')) await pause(16_000)
    })
    done.push(name)
  })
  let draining: Promise<void> | undefined
  let isOver = false
  async function drain(): Promise<void> {
    for (; !isOver; await pause(1_000))
      await runtimeOf(app)
        .drainAll(600_000)
        .catch(() => {})
  }
  return {
    ...{ app, logged, begun, done },
    send: (name) => job.send(name),
    hold: () => void (gate = createGate()),
    letGo: () => gate?.open(),
    async fillPools() {
      const nap = (tx: unknown): Promise<void> => send(tx as never, 'select pg_catalog.pg_sleep(0.2)::text')
      const sources = client === undefined ? [app.store] : [app.store, client]
      await Promise.all(
        sources.flatMap((source) => Array.from({ length: places }, () => inTransactionOf(source, nap))),
      )
    },
    async start() {
      if (inDrains) return void (draining = drain())
      await app.start()
      await vi.waitUntil(() => logged.includes('Listening for notifications'), patience)
    },
    async close() {
      isOver = true
      gate?.open()
      await app.close({ graceMs: 1_000 })
      await draining
    },
  }
}
