import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import type { Clock } from '../../../../src/base/ports/ports.ts'
import { sleep } from '../../../../src/base/ports/sleep.ts'
import {
  driveDatabase,
  withoutLockTimeout,
  type DrivenDatabase,
} from '../../../runtime/edge/support/driven-database.ts'
import { watchLockWaits, type LockWaits } from '../../silence/support/lock-waits.ts'

/**
 * A driven database in which `lock_timeout` works. Time stands still while a statement waits for a lock, and a time-out then
 * costs it 100 ms. Time only goes on beside a statement that doesn't give up.
 */
export interface WatchedDatabase extends DrivenDatabase {
  /** How often Postgres has refused each statement, with the reason. */
  refusals: Map<string, number>
  begin(): Promise<{ sql(text: string): Promise<unknown>; rollBack(): Promise<void> }>
  /** Makes the statements that wait for a lock fail, so that `refusals` says where they waited. */
  cancelWaits(): Promise<void>
}

/** The test fails if so many statements of one process wait for locks at once. Each drain has a pool of its own. */
const usualPoolSize = 10
const lockTimeoutMs = 100
/** A statement that has waited so long, in real time, has no time-out. */
const endlessWaitMs = 1_500

/** @param url of a migrated database, as a superuser */
export async function watchDatabase(url: string): Promise<WatchedDatabase> {
  const driven = await driveDatabase(url)
  // more than can wait for locks at once
  const pool = new pg.Pool({ connectionString: url, max: 60, idleTimeoutMillis: 0 })
  // dropping the database ends its sessions
  pool.on('error', () => {})
  const refusals = new Map<string, number>()
  /** The statements under way, each with the route of the process that has sent it. */
  const running = new Map<pg.QueryConfig, unknown>()
  let waits: LockWaits
  let clock: Clock

  async function run(config: pg.QueryConfig, values: unknown[], sender?: unknown): Promise<unknown> {
    // `pool.query` would close the session after an error, and a new one has to plan everything again
    const query = async (): Promise<unknown> => {
      const client = await pool.connect()
      running.set(config, sender)
      return client.query(config, values).finally(() => (running.delete(config), client.release()))
    }
    try {
      return await driven.onTime(query)
    } catch (error) {
      const refusal = describeRefusal(config.text, error as pg.DatabaseError)
      refusals.set(refusal, (refusals.get(refusal) ?? 0) + 1)
      if ((error as pg.DatabaseError).code === '55P03') await sleep(clock, lockTimeoutMs)
      throw error
    }
  }
  return {
    ...driven,
    refusals,
    follow(time) {
      refusals.clear()
      clock = time.clock
      waits = watchLockWaits(time, pool, endlessWaitMs)
      time.onRest(() => {
        for (const sender of new Set(running.values())) {
          const waiting = [...running.keys()].filter((config) => running.get(config) === sender)
          if (waiting.length < usualPoolSize) continue
          const texts = new Set(waiting.map(({ text }) => text.replaceAll(/\s+/g, ' ').slice(0, 200)))
          throw new Error(`${waiting.length} statements wait for locks:\n${[...texts].join('\n')}`)
        }
      })
      driven.follow({ ...time, hold: waits.hold })
    },
    open(route) {
      // without a route it is the test's own, whose pauses would be in real time
      const query: typeof run = (config, values) =>
        route === undefined
          ? run(withoutLockTimeout(config), values)
          : route(config.text, () => run(config, values, route))
      return { ...driven.open(route), drizzle: drizzle({ client: { query } as pg.Pool }) }
    },
    async begin() {
      const client = await pool.connect()
      await waits.begin(() => client.query('begin'))
      return {
        sql: (text) => driven.onTime(() => client.query(text)),
        rollBack: () => waits.end(() => client.query('rollback')).finally(() => client.release()),
      }
    },
    async cancelWaits() {
      await driven.sql(`select pg_cancel_backend(pid) from pg_stat_activity
        where datname = current_database() and wait_event_type = 'Lock'`)
    },
    close: async () => void (await Promise.all([driven.close(), pool.end()])),
  }
}

/** The error, and the SQL functions in which it was raised, from the inside out. */
function describeRefusal(statement: string, { code, message, where = '' }: pg.DatabaseError): string {
  const calls = [...where.matchAll(/function (?:millrace\.|")(\w+)(?:\(.*\) line (\d+))?/g)].map(
    ([, name, line]) => (line === undefined ? name : `${name}:${line}`),
  )
  const table = /relation "(\w+)"/.exec(where)?.[1]
  const place = calls.join(' < ') || statement.replaceAll(/\s+/g, ' ').slice(0, 160)
  return `${code} ${message.slice(0, 50)}${table === undefined ? '' : ` (${table})`} in ${place}`
}
