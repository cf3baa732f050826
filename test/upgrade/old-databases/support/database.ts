import { randomBytes } from 'node:crypto'
import { expect, inject, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { migrate, type MigrateOptions } from '../../../../src/postgres/db/migrate/migrate.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { quotedName } from '../../../../src/postgres/db/sql-text.ts'
import { createTestDatabase, type TestDatabase } from '../../../support/database.ts'
import { nextDrops } from '../../../support/left-overs.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { createTables, runScript } from './fixture.ts'
import type { Format } from './releases.ts'

/** A role's way into the database. */
export interface Login {
  name: string
  url: string
  db: Db
}

/** A database that lasts as long as the test. */
export interface Place extends Omit<Login, 'name'> {
  /** Creates a role without privileges, whose name begins like this. */
  addRole(prefix: string): Promise<Login>
}

/** It is empty. */
export async function createPlace(schema?: string): Promise<Place> {
  return placeIn(await createTestDatabase(), schema)
}

/** It is a copy of a new installation of this version. */
export async function createMigratedPlace(): Promise<Place> {
  return placeIn(await createMigratedDatabase())
}

/** It has the tables of a format, without an installation. It is a copy, because the migrations take over a second. */
export async function createPlaceOf(format: Format): Promise<Place> {
  function prepare(url: string): Promise<void> {
    const db = createNodePostgresDb({ url })
    return createTables(db, format).finally(() => db.close())
  }
  return placeIn(await createTestDatabase({ template: { name: `format${format}`, prepare } }))
}

function placeIn(database: TestDatabase, schema?: string): Place {
  const open = (url: string): Db => createNodePostgresDb({ url, schema, maxConnections: 2 })
  const db = open(database.url)
  const logins: Login[] = []
  onTestFinished(async () => {
    await Promise.all([db.close(), ...logins.map((login) => login.db.close())])
    await database.drop()
    const server = open(inject('adminUrl'))
    for (const { name } of logins) await runScript(server, `drop role ${quotedName(name)}`)
    await server.close()
  })
  async function addRole(prefix: string): Promise<Login> {
    const url = new URL(database.url)
    const name = `${prefix}_${randomBytes(6).toString('hex')}`
    url.username = encodeURIComponent(name)
    url.password = randomBytes(9).toString('hex')
    // as a member, an administrator who is no superuser can end its sessions
    await runScript(db, `create role ${quotedName(name)} login password '${url.password}' role current_user`)
    logins.push({ name, url: url.href, db: open(url.href) })
    return logins.at(-1)!
  }
  return { url: database.url, db, addRole }
}

/** Returns the first column of a query. */
export async function select(db: Db, query: string): Promise<unknown[]> {
  const connection = await db.connectDirect()
  const rows = await connection.query(query).finally(() => connection.close())
  return rows.map((row) => Object.values(row)[0])
}

/** Everything that the schema defines, with owners and grants, but without the order of columns. */
export function describeSchema(db: Db): Promise<unknown[]> {
  const home = `'${db.schema}'::regnamespace`
  const sorted = (acl: string): string => `array(select unnest(${acl})::text order by 1)`
  return select(
    db,
    `with c as (select * from pg_class where relnamespace = ${home})
    select concat_ws(' ', relname, relkind, relpersistence, reloptions, relowner::regrole, pg_get_indexdef(oid),
      ${sorted('relacl')}, (select to_jsonb(s) - 'seqrelid' from pg_sequence s where seqrelid = c.oid)) from c
    union all select concat_ws(' ', relname, attname, format_type(atttypid, atttypmod), attnotnull, attidentity,
        attcollation, attstorage, pg_get_expr(adbin, adrelid))
      from c join pg_attribute on attrelid = c.oid left join pg_attrdef on (adrelid, adnum) = (c.oid, attnum)
      where attnum > 0 and not attisdropped
    union all select concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid))
      from pg_constraint where connamespace = ${home}
    union all select pg_get_triggerdef(t.oid) from pg_trigger t join c on c.oid = tgrelid where not tgisinternal
    union all select concat_ws(' ', proname, proowner::regrole, md5(pg_get_functiondef(oid)),
      ${sorted(`coalesce(proacl, acldefault('f', proowner))`)}) from pg_proc where pronamespace = ${home}
    union all select (to_jsonb(m) - 'applied_at')::text from "${db.schema}".migrations m
    order by 1`,
  )
}

/** Replaces the schema with a new one, and expects no difference, apart from what the next release drops. */
export async function expectLikeNew(db: Db, options: MigrateOptions): Promise<void> {
  const describeKept = async (): Promise<unknown[]> => {
    await runScript(db, nextDrops.join('\n'))
    return describeSchema(db)
  }
  const upgraded = await describeKept()
  await runScript(db, 'drop schema "millrace" cascade')
  await migrate(db, options)
  expect(upgraded).toEqual(await describeKept())
}
