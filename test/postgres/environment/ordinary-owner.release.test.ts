// Runs the manual's commands for moves and backups as a role that owns its database, and is no superuser.
import { delimiter } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { run } from '../../cli/support/run.ts'
import { blocksOf } from '../../project/docs/support/code-blocks.ts'
import { runProgram } from '../../project/package/support/programs.ts'
import { isInstalled } from '../../support/installed.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { serverMajor } from '../../support/server-major.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { postgresFolder } from '../db/support/postgres-programs.ts'
import { fillShop, goOn, keys, query, type Outcome, type Place } from './support/loaded-shop.ts'

const programs = postgresFolder(serverMajor)
let server: ThrowawayPostgres
/** Stands in for the stopped app, which `doctor` calls. */
let app: Receiver
let original: Place
let expected: Outcome

const block = (text: string): string =>
  ['docs/operate/backups.md', 'docs/deploy/environments.md']
    .flatMap(blocksOf)
    .find(({ code }) => code.includes(text))!.code

async function createPlace(name: string, template = 'template0'): Promise<Place> {
  await query(server.url, `create database ${name} owner shop template ${template}`)
  const login = { username: 'shop', password: 'shop', pathname: `/${name}` }
  return { url: Object.assign(new URL(server.url), login).href, environment: null }
}

/** Runs the shell's commands, and then Millrace's. Stops at the first statement that fails. */
async function follow(code: string, { url }: Place): Promise<void> {
  const ours = /^ *npx millrace ([^#\n]*).*/gm
  const script = `psql() { command psql -v ON_ERROR_STOP=1 "$@"; }\n${code.replace(ours, '')}`
  const env = { ...keys, DATABASE_URL: url, ORIGINAL_URL: original.url, MILLRACE_URL: app.url }
  const { hostname: PGHOST, port: PGPORT } = new URL(url)
  const PATH = `${programs}${delimiter}${process.env.PATH}`
  await runProgram(import.meta.dirname, ['bash', '-eo', 'pipefail', '-c', script], {
    ...env,
    PATH,
    PGHOST,
    PGPORT,
  })
  for (const [, words] of code.matchAll(ours)) {
    const result = await run(words!.trim().split(' '), { env })
    if (words !== 'doctor') expect(result, words).toMatchObject({ code: 0 })
    else {
      expect(result.out).toContain('✓')
      expect(result.out).not.toMatch(/✗ (?!server|progress)/)
    }
  }
}

describe.runIf(isInstalled(`pg_dump, pg_restore and psql ${serverMajor}`, programs !== undefined))(
  'an ordinary owner',
  { timeout: 600_000 },
  () => {
    beforeAll(async () => {
      app = await startReceiver()
      app.answer({ status: 503 })
      server = await startThrowawayPostgres({ wal_level: 'logical', wal_retrieve_retry_interval: 10 })
      await query(server.url, `create role shop login password 'shop' in role pg_create_subscription`)
      original = await createPlace('original')
      await follow('npx millrace migrate', original)
      await fillShop(original)
      const twin = await createPlace('twin', 'original')
      await follow('npx millrace adopt --keep-identity', twin)
      expected = await goOn(twin)
    }, 600_000)
    afterAll(() => Promise.all([server.close(), app.close()]))

    it('moves with a dump', async () => {
      expect(expected.waiting).not.toEqual([])
      const place = await createPlace('moved')
      await follow(block('--keep-identity'), place)
      expect(await goOn(place)).toEqual(expected)
    })

    it('restores a backup, and loads the schema again', async () => {
      const place = await createPlace('restored')
      await follow('pg_dump -Fc "$ORIGINAL_URL" | pg_restore --no-owner --no-acl -d "$DATABASE_URL"', place)
      for (const text of ['--restored', 'millrace_old', '--restored']) await follow(block(text), place)
      expect(await goOn(place)).toEqual(expected)
    })

    it('refreshes a staging database, which sends nothing', async () => {
      const place = { ...(await createPlace('staging', 'original')), environment: 'staging' }
      const code = block('production.dump').replace('production.dump', '< <(pg_dump -Fc "$ORIGINAL_URL")')
      await follow(`STAGING_URL=$DATABASE_URL\n${code}`, place)
      expect(await goOn(place)).toMatchObject({ waiting: [], later: [] })
    })

    it('moves with logical replication', async () => {
      const place = await createPlace('replica')
      await follow('pg_dump --schema-only "$ORIGINAL_URL" | psql "$DATABASE_URL"', place)
      await follow(block('create publication'), place)
      // Postgres refuses updates and deletes in a published table whose rows it can't identify
      for (const { tablename } of await query<{ tablename: string }>(
        original.url,
        'table pg_publication_tables',
      ))
        await query(original.url, `delete from millrace.${tablename} where false`)
      await query(server.url, 'alter role shop replication')
      await query(original.url, 'alter publication millrace add table accounts')
      await query(original.url, `select pg_create_logical_replication_slot('move', 'pgoutput')`)
      await query(
        place.url,
        `create subscription move connection '${original.url}' publication millrace with (create_slot = false)`,
      )
      const copying = `select from pg_subscription_rel where srsubstate not in ('s', 'r')`
      await expect.poll(() => query(place.url, copying), { timeout: 300_000, interval: 500 }).toEqual([])
      await query(place.url, 'drop subscription move')
      await follow(block('--keep-identity').replace(/^pg_dump.*/, ''), place)
      expect(await goOn(place)).toEqual(expected)
    })
  },
)
