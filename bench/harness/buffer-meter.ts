import { setTimeout as delay } from 'node:timers/promises'
import { compact } from './format.ts'
import { holdsWithin, type Service } from './service.ts'

/** A row of `pg_stat_statements`. One that isn't `toplevel` ran in a function, and its caller's figures include it. */
export interface Statement {
  query: string
  toplevel: boolean
  calls: number
  buffers: number
  wal: number
  ms: number
}

/** Counts the statements of a role of its own, so that those of the bench are left out. */
export interface Meter {
  /** The settings of a process that is counted. */
  env: NodeJS.ProcessEnv
  count(work: () => Promise<unknown>): Promise<Statement[]>
  /** Waits until no webhook is leased, and the role has sent a statement, but none for `ms`. Default: 2 s, longer than a claim is put off. */
  quiet(ms?: number): Promise<void>
}

/** @param nested also lists the statements inside functions, which takes more time */
export async function openMeter({ url, pool }: Service, nested: boolean): Promise<Meter> {
  const address = new URL(url)
  const role = `of_${address.pathname.slice(1)}`
  address.username = address.password = role
  await pool.query(`create extension pg_stat_statements;
    create role ${role} superuser login password '${role}';
    alter role ${role} set pg_stat_statements.track = '${nested ? 'all' : 'top'}'`)
  return {
    env: { DATABASE_URL: address.href, DATABASE_URL_UNPOOLED: address.href },
    async count(work) {
      await pool.query('select pg_stat_statements_reset()')
      await work()
      const { rows } = await pool.query<Statement>(
        `select query, toplevel, calls::float8, (shared_blks_hit + shared_blks_read)::float8 as buffers, wal_bytes::float8 as wal,
           total_exec_time as ms from pg_stat_statements where userid = $1::regrole order by buffers desc`,
        [role],
      )
      if (rows.length === 0) throw new Error('no statement was counted')
      return rows
    },
    async quiet(ms = 2_000) {
      const busy = `select from millrace.webhook_leases where held > 0 union all select from pg_stat_activity
        where usename = $1 and (state <> 'idle' or state_change > now() - $2 * interval '1 millisecond')
        union all select where not exists (select from pg_stat_statements(false) where pg_get_userbyid(userid) = $1)`
      await delay(ms)
      if (!(await holdsWithin(300_000, async () => (await pool.query(busy, [role, ms])).rowCount === 0)))
        throw new Error('the process is still busy after five minutes')
    },
  }
}

export function totalOf(statements: Statement[], figure: 'buffers' | 'wal' | 'ms'): number {
  return statements.reduce((sum, one) => sum + (one.toplevel ? one[figure] : 0), 0)
}

export function printCostliest(statements: Statement[]): void {
  const line = (cells: string[]): string => cells.map((cell) => cell.padStart(11)).join('')
  console.log(line(['buffers', 'WAL', 'ms', 'calls']))
  for (const { buffers, wal, ms, calls, toplevel, query } of statements.slice(0, 15)) {
    const text = query.replaceAll(/"millrace"\.|pg_catalog\.|"/g, '').replaceAll(/\s+/g, ' ')
    console.log(
      `${line([buffers, wal, ms, calls].map(compact))}  ${toplevel ? '' : '  inside: '}${text.slice(0, 160)}`,
    )
  }
}
