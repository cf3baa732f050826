import { sql } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { blockingSettings } from '../../postgres/db/blocking-settings.ts'
import type { Finding } from '../../base/api/diagnosis.ts'

/** Values of a Postgres setting that the operator should know about. */
interface Rule {
  name: string
  matches: RegExp
  level: Finding['level']
  effect: string
  /** The value to recommend. */
  usual: string
  /** When the setting is there for a reason. */
  unless?: string
  /** For a setting that a role can't change. */
  remedy?: string
}

const overridden =
  'Millrace overrides it for its own statements, which takes two more round trips, except over HTTP'
/** 1 to 4999 milliseconds. */
const short = /^(?!0)[1-4]?\d{1,3}$/
const timeouts = ['statement', 'lock', 'transaction', 'idle_in_transaction_session', 'idle_session']

const rules: readonly Rule[] = [
  ...blockingSettings.map(({ value, ...rest }): Rule => ({
    ...rest,
    matches: new RegExp(value),
    level: 'fail',
  })),
  {
    name: 'default_transaction_isolation',
    matches: /repeatable|serializable/,
    level: 'note',
    effect: overridden,
    usual: 'read committed',
  },
  { name: 'DateStyle', matches: /^(?!ISO)/, level: 'note', effect: overridden, usual: 'ISO' },
  { name: 'plpgsql.extra_errors', matches: /^(?!none)./, level: 'note', effect: overridden, usual: 'none' },
  { name: 'array_nulls', matches: /off/, level: 'note', effect: overridden, usual: 'on' },
  {
    name: 'synchronous_commit',
    matches: /off/,
    level: 'warn',
    effect: `a crash can lose what you write in transactions and batches. ${overridden}`,
    usual: 'on',
  },
  {
    name: 'exit_on_error',
    matches: /on/,
    level: 'warn',
    effect: 'every error ends its session, even one that Millrace expects',
    usual: 'off',
  },
  {
    name: 'server_encoding',
    matches: /^(?!UTF8)./,
    level: 'note',
    effect: 'Millrace works, but Postgres may refuse data with characters that this encoding lacks',
    usual: 'UTF8',
    remedy: 'UTF8 is recommended: to change, dump the database and restore it into a new one',
  },
  ...timeouts.map((kind): Rule => ({
    name: `${kind}_timeout`,
    matches: short,
    level: 'warn',
    effect: 'calls can fail under load',
    usual: '30s',
  })),
  {
    name: 'idle_in_transaction_session_timeout',
    matches: /^0$/,
    level: 'note',
    effect: 'Postgres never ends a forgotten transaction, and one that has published holds its stream back',
    usual: '5min',
    unless: 'your transactions have longer pauses',
  },
]

/** Settings of the server, the database or the role that stop Millrace, or slow it down. */
export async function postgresSettings(db: Db): Promise<Finding[]> {
  const topic = 'postgres'
  const rows = await runQuery<{ name: string; setting: string; unit: string | null }>(
    db,
    // pg_settings only has the settings of PL/pgSQL once the session has used it
    sql`select n.name, coalesce(s.setting, current_setting(n.name, true), '') as setting, s.unit
      from unnest(${textArray(rules.map(({ name }) => name))}) as n (name)
      left join pg_catalog.pg_settings s on s.name = n.name`,
  )
  return rules.flatMap(({ name, matches, level, effect, usual, unless, remedy: own }) => {
    const row = rows.find((one) => one.name === name)
    if (row === undefined || !matches.test(row.setting)) return []
    const remedy =
      own ?? `${unless === undefined ? 'Set' : `Unless ${unless}, set`} it to '${usual}' for Millrace's role`
    return { level, topic, text: `${name} is ${row.setting}${row.unit ?? ''}: ${effect}. ${remedy}` }
  })
}
