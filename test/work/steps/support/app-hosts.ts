import { setTimeout as pause } from 'node:timers/promises'
import pg from 'pg'
import { afterAll, afterEach, expect, onTestFinished } from 'vitest'
import type { Run } from '../../../../src/base/api/run.ts'
import type { App, AppOptions } from '../../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { useApps } from '../../../app/support/apps.ts'

/** The two ways in which an app works on Postgres. Call one after the declarations; it lasts until the test ends. */
export const ways: Record<string, (app: App) => Promise<void>> = {
  'a started app': (app) => app.start(),
  async drains(app) {
    const runtime = runtimeOf(app)
    let isOver = false
    // like a platform's cron, but more often
    const draining = (async (): Promise<void> => {
      for (; !isOver; await pause(50)) await runtime.drainAll(600_000)
    })()
    onTestFinished(async () => {
      isOver = true
      await draining
    })
  },
}

/** A database for the tests of a file. */
export interface Shop {
  url(): string
  /** Each app has a name of its own, so that it doesn't replace another. */
  create(options?: AppOptions, env?: object): App
  query(text: string, values?: unknown[]): Promise<Record<string, unknown>[]>
}

export function useShop(): Shop {
  const apps = useApps()
  let pool: pg.Pool | undefined
  afterAll(() => pool?.end())
  return {
    url: apps.url,
    create: (options, env) => apps.create({ name: uniqueName(), ...options }, env),
    async query(text, values) {
      pool ??= new pg.Pool({ connectionString: apps.url(), max: 2 }).on('error', () => {})
      return (await pool.query(text, values)).rows
    },
  }
}

/** For the tests of transaction steps and consumers. After each one, no transaction may be open. */
export function useLendingShop(): Shop {
  const shop = useShop()
  // this comes before the test's pools are closed
  afterEach(() => expect.poll(() => openTransactions(shop)).toEqual([]))
  return shop
}

/** The last statements of the open transactions. */
export function openTransactions(shop: Shop): Promise<unknown[]> {
  return shop.query(`select query from pg_stat_activity
    where datname = current_database() and (application_name ~ '^run ' or state like 'idle in%')`)
}

export function uniqueName(): string {
  return `n${crypto.randomUUID().replaceAll('-', '')}`
}

/** Waits until a run has ended. */
export async function ended(job: { get(id: number): Promise<Run | undefined> }, id: number): Promise<Run> {
  await expect.poll(async () => (await job.get(id))?.state).toMatch(/succeeded|failed|cancelled/)
  return (await job.get(id))!
}
