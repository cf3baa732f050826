import { existsSync, readdirSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readFunctions } from '../../../scripts/sql-sources.mjs'
import { startInstalledPostgres } from '../../support/installed-postgres.ts'
import { isInstalled } from '../../support/installed.ts'
import { migrateDatabase } from '../../support/migrated.ts'

const shared = '/usr/share/postgresql'
/** The version of Debian's Postgres that has the extension. */
const version = (existsSync(shared) ? readdirSync(shared) : []).find((name) =>
  existsSync(`${shared}/${name}/extension/plpgsql_check.control`),
)

const functions = readFunctions('drizzle')

/** A column behind a table's alias or a row's variable. Comments and strings come first, so that nothing inside them matches. */
const column = /--.*|'[^']*'|\$(\w+)\$[^]*?\$\1\$|(?<![\w."])(?!pg_|millrace)[a-z]\w*\.([a-z]\w*)\b(?!\()/gi

describe.runIf(isInstalled('plpgsql_check', version !== undefined))('the SQL functions', () => {
  let server: Awaited<ReturnType<typeof startInstalledPostgres>>
  let client: pg.Client

  beforeAll(async () => {
    server = await startInstalledPostgres(`/usr/lib/postgresql/${version}/bin`)
    await migrateDatabase(server.url)
    client = new pg.Client(server.url)
    await client.connect()
    await client.query('create extension plpgsql_check')
    // lend_rows_to_owner creates this for owners_rows
    await client.query(`create function pg_temp.read_watched_rows() returns setof text[] return '{}'::text[]`)
  })

  afterAll(async () => {
    await client.end()
    await server.close()
  })

  /**
   * Postgres resolves the names in a PL/pgSQL statement only when it first runs it. It checks a function in plain SQL when it is
   * created. A trigger's function is checked on each of its tables.
   */
  async function errorsIn(names: string[]): Promise<string[]> {
    const { rows } = await client.query(
      `select distinct format('%s, line %s of its body: %s', p.proname, c.lineno, c.message) as error
        from pg_proc p
          left join lateral (
            select t.tgrelid, max(t.tgoldtable::text) as old, max(t.tgnewtable::text) as new from pg_trigger t where t.tgfoid = p.oid group by 1) t on true
          cross join plpgsql_check_function_tb(p.oid, coalesce(t.tgrelid, 0), fatal_errors => false, oldtable => t.old::name, newtable => t.new::name) c
        where p.pronamespace = 'millrace'::regnamespace and p.proname = any ($1)
          and p.prolang = (select oid from pg_language where lanname = 'plpgsql') and c.level = 'error' order by 1`,
      [names],
    )
    return rows.map((row) => row.error)
  }

  it('only name tables, columns, fields and functions that exist, with types that fit', async () => {
    expect(await errorsIn([...functions.keys()])).toEqual([])
  })

  it('fail this check if a column is misspelled, in any of them', async () => {
    const tried = []
    const unnoticed = []
    for (const [name, { text }] of functions) {
      const last = [...text.matchAll(column)].findLast((match) => match[2] !== undefined)
      if (last === undefined) continue
      const end = last.index + last[0].length
      // a refusal of the new text counts, so the right text has to be accepted
      await client.query(`begin; ${text}`)
      const errors = await client.query(`${text.slice(0, end)}_x${text.slice(end)}`).then(
        () => errorsIn([name]),
        (error) => [error.message],
      )
      await client.query('rollback')
      tried.push(name)
      if (errors.length === 0) unnoticed.push(`${name}: ${last[0]}`)
    }
    expect(unnoticed).toEqual([])
    expect(tried.length).toBeGreaterThan(250)
  })
})
