// Takes an app with every feature through each way of filling a database, and then does what `doctor` says.
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Finding } from '../../../src/base/api/diagnosis.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { run, type CommandResult } from '../../cli/support/run.ts'
import { postgresFolder } from '../db/support/postgres-programs.ts'
import { extent } from '../../support/extent.ts'
import { isInstalled } from '../../support/installed.ts'
import { serverMajor } from '../../support/server-major.ts'
import { startProcess } from '../../support/start-process.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { accountsTable } from '../../system/year/support/shop.ts'
import { fillShop, goOn, keys, query, withShop, type Outcome, type Place } from './support/loaded-shop.ts'

/** A move replaces the original. A copy is for staging. With `unnamed`, neither the original nor a process has a name. */
type Purpose = 'move' | 'copy' | 'unnamed move' | 'unnamed copy'

interface Way {
  name: string
  /** What the database is before the load. Default: empty. */
  before?: 'migrated' | 'used'
  /** For a shell. `plain.sql` and `archive` are whole dumps of the original. */
  load: string
  /** What `doctor` has to find. Default: nothing is lost. */
  cause?: RegExp
  /** What CI has time for. */
  short?: Purpose[]
}

const psql = 'psql -q "$DATABASE_URL"'
const restore = 'pg_restore -d "$DATABASE_URL" archive'
const dump = 'pg_dump "$ORIGINAL_URL"'
const asReplica = `${psql} -c 'set session_replication_role = replica' -f -`
const missing = /data is missing: a table is watched/
const partly = /only partly there.* lacks /
const unfinished = /lacks its constraints/
const loaded = /has rows of another installation/

const ways: Way[] = [
  { name: 'a plain dump', load: `${psql} -f plain.sql` },
  { name: 'an archive, in parallel', load: `${restore} --jobs=2` },
  { name: '--clean, as on Heroku', before: 'used', load: `${restore} --clean --no-acl --no-owner` },
  { name: 'a plain dump with --clean', before: 'migrated', load: `${dump} --clean --if-exists | ${psql}` },
  { name: 'a template', load: '' },
  { name: 'schema, then data', load: `${dump} -s | ${psql}; ${dump} -a | ${psql}`, short: ['unnamed move'] },
  { name: 'schema, then data, as on Supabase', load: `${dump} -s | ${psql}; ${dump} -a | ${asReplica} -1` },
  {
    name: 'schema, then data of an archive without triggers',
    load: `${restore} -s; ${restore} -a --disable-triggers`,
  },
  {
    name: 'schema, then data of an archive',
    load: `${restore} -s; ${restore} -a`,
    cause: /lacks the secrets of webhooks, the offsets of consumers/,
    short: ['move'],
  },
  {
    name: 'a restore that stops early',
    load: `${restore} --section=pre-data --section=data`,
    cause: unfinished,
  },
  { name: '--schema=public', load: `${dump} --schema=public | ${psql}`, cause: missing, short: ['move'] },
  {
    name: "none of Millrace's rows",
    load: `${dump} --exclude-table-data='millrace.*' | ${psql}`,
    cause: missing,
  },
  {
    name: 'no installation row',
    load: `${dump} --exclude-table-data=millrace.installation | ${psql}`,
    cause: loaded,
  },
  { name: 'a plain dump over tables', before: 'migrated', load: `${psql} -f plain.sql`, cause: partly },
  { name: 'data only', before: 'migrated', load: `${dump} -a | ${psql}`, cause: partly },
  { name: 'data only, as a replica', before: 'migrated', load: `${dump} -a | ${asReplica}`, cause: partly },
  {
    name: 'data only, without triggers',
    before: 'used',
    load: `${restore} -a --disable-triggers`,
    cause: loaded,
    short: ['copy'],
  },
  {
    name: 'data only, row by row',
    before: 'migrated',
    load: `${dump} -a --inserts | ${psql}`,
    cause: loaded,
  },
]

const purposes: Purpose[] = ['move', 'copy', 'unnamed move', 'unnamed copy']
const cases = ways.flatMap((way) =>
  extent(way.short ?? [], purposes).map((purpose) => [way.name, purpose, way] as const),
)

const programs = postgresFolder(serverMajor)
let server: ThrowawayPostgres
let folder: string
let expected: Outcome
let count = 0

const urlOf = (name: string): string => Object.assign(new URL(server.url), { pathname: `/${name}` }).href
const originalOf = (purpose: Purpose): string => (purpose.startsWith('unnamed') ? 'unnamed' : 'named')

async function createPlace(purpose: Purpose, template = 'template0'): Promise<Place> {
  const name = `database_${count++}`
  await query(server.url, `create database ${name} template ${template}`)
  const environment = purpose === 'move' ? 'production' : purpose === 'copy' ? 'staging' : null
  return { url: urlOf(name), environment }
}

function envOf({ url, environment }: Place): Record<string, string> {
  return { ...keys, DATABASE_URL: url, ...(environment !== null && { MILLRACE_ENVIRONMENT: environment }) }
}

const millrace = (place: Place, words: string): Promise<CommandResult> =>
  run(words.split(' '), { env: envOf(place) })

function shell(command: string, { url }: Pick<Place, 'url'>, original: string): Promise<unknown> {
  const PATH = `${programs}${delimiter}${process.env.PATH}`
  return promisify(execFile)('sh', ['-c', command], {
    cwd: join(folder, original),
    env: { PATH, DATABASE_URL: url, ORIGINAL_URL: urlOf(original) },
    maxBuffer: 2 ** 26,
  })
}

async function failuresOf(place: Place): Promise<string[]> {
  const { out } = await millrace(place, 'doctor --json')
  const findings = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Finding)
  // the app is stopped, so its work stalls after a while
  return findings
    .filter(({ level, topic }) => level === 'fail' && topic !== 'progress')
    .map(({ text }) => text)
}

/** Runs the commands of the sentences whose condition holds. */
async function follow(advice: string, place: Place, purpose: Purpose): Promise<void> {
  const holds = purpose.endsWith('copy') ? /^(To |If it is a copy)/ : /^(To |Only if it replaces)/
  const sentences = advice.split('. ').filter((sentence) => holds.test(sentence))
  const commands = Array.from(sentences.join().matchAll(/`(.*?)`/g), ([, command]) => command!)
  expect(commands, advice).not.toEqual([])
  for (const command of commands) {
    if (!command.startsWith('millrace ')) await shell(command, place, originalOf(purpose))
    else expect(await millrace(place, command.slice(9)), command).toMatchObject({ code: 0, err: '' })
  }
}

/** Follows the first failure, up to twice: to get the data, and to say whose it is. */
async function repair(place: Place, purpose: Purpose, found: string[]): Promise<void> {
  let failures = found
  for (let round = 0; round < 2 && failures.length > 0; round++) {
    expect(await sentBy(place), failures.join('\n')).toEqual([])
    await follow(failures[0]!, place, purpose)
    failures = await failuresOf(place)
  }
  expect(failures).toEqual([])
}

/** On broken tables, the app may also fail. */
async function sentBy(place: Place): Promise<unknown[]> {
  return withShop(place, ({ runCron }) => runCron().catch(() => {}))
}

async function expectSafeCopy(place: Place): Promise<void> {
  const { waiting, later, runs } = await goOn(place)
  expect([...waiting, ...later]).toEqual([])
  expect(runs).toContainEqual(expect.objectContaining({ job: 'receipt-0' }))
  expect(runs).not.toContainEqual(expect.objectContaining({ job: 'receipt-0', state: 'queued' }))
}

describe.runIf(isInstalled(`pg_dump, pg_restore and psql ${serverMajor}`, programs !== undefined))(
  'the app of the year',
  () => {
    beforeAll(async () => {
      server = await startThrowawayPostgres({ wal_level: 'logical', wal_retrieve_retry_interval: 10 })
      folder = await mkdtemp(join(tmpdir(), 'millrace-dumps-'))
      const production = await createPlace('move')
      await millrace(production, 'migrate')
      await query(server.url, 'create database migrated template database_0')
      await fillShop(production)
      // these stay as production is now, while it shows how things go on
      for (const name of ['named', 'unnamed'])
        await query(server.url, `create database ${name} template database_0`)
      await query(urlOf('unnamed'), 'update millrace.installation set environment = null')
      for (const name of ['named', 'unnamed']) {
        await mkdir(join(folder, name))
        await shell(`${dump} -f plain.sql; ${dump} -Fc -f archive`, production, name)
      }
      expected = await goOn(production)
    }, 600_000)
    afterAll(async () => {
      await server.close()
      await rm(folder, { recursive: true })
    })

    it('has something to send in the original', () => {
      expect(expected.waiting.join()).toMatch(/accounts\.example.*down\.example.*endpoint\.example/)
      expect(expected.later).not.toEqual([])
    })

    it.each(cases)('W7, D1: through %s (%s)', { timeout: 600_000 }, async (_name, purpose, way) => {
      const original = originalOf(purpose)
      const place = await createPlace(purpose, way.load === '' ? original : way.before && 'migrated')
      if (way.before !== undefined) {
        await query(place.url, 'delete from millrace.installation; delete from millrace.ancestry')
        await millrace(place, 'migrate')
        await query(place.url, accountsTable)
      }
      if (way.before === 'used')
        await withShop(place, ({ shop }) => shop().visits.publish({ type: 'visit', data: 1 }))
      // these tools go on after an error, and so do their users
      await shell(`${way.load}\ntrue`, place, original)
      const migrated = await millrace(place, 'migrate')
      const failures = await failuresOf(place)
      if (way.cause !== undefined) expect(failures.join('\n')).toMatch(way.cause)
      else expect(failures).toEqual([expect.stringContaining('If it is a copy')])
      expect(migrated.out.includes('warning')).toBe(way.cause !== undefined)
      expect(migrated.code).toBe(way.cause === unfinished ? 1 : 0)
      // a copy may also keep what it got
      const keeps = way.cause === loaded && purpose.endsWith('copy')
      await repair(place, purpose, keeps ? failures.filter((text) => loaded.test(text)) : failures)
      if (purpose.endsWith('copy')) await expectSafeCopy(place)
      else expect(await goOn(place)).toEqual(expected)
    })

    it('says that the data is missing before and after migrate, until it is meant to be', async () => {
      const place = await createPlace('move')
      await shell(`${dump} --schema=public | ${psql}`, place, 'named')
      expect(await failuresOf(place)).toEqual([expect.stringMatching(missing)])
      await expect(startProcess(envOf(place))).rejects.toThrow(missing)
      await millrace(place, 'migrate')
      const errors: string[] = []
      const log = {
        debug() {},
        info() {},
        warn() {},
        error: (_facts: object, text: string) => void errors.push(text),
      }
      await (await startProcess(envOf(place), { ports: createSystemPorts(log) })).stop()
      expect(errors).toEqual([expect.stringMatching(missing)])
      await millrace(place, 'adopt --restored')
      expect(await failuresOf(place)).toEqual(errors)
      await millrace(place, /meant to start empty, run `millrace (.*?)`/.exec(errors[0]!)![1]!)
      expect(await failuresOf(place)).toEqual([])
    }, 600_000)

    it('W7: a replica is only adopted once the original can no longer resume its webhooks', async () => {
      const place = await createPlace('copy')
      await shell(`${restore} -s`, place, 'named')
      // each table takes a worker of its own, so the empty ones are left out
      const tables = await query<{ name: string }>(
        urlOf('named'),
        `select c.oid::regclass::text as name from pg_class c
          where c.relnamespace = 'millrace'::regnamespace and c.relkind = 'r' and pg_relation_size(c.oid) > 0`,
      )
      await query(
        urlOf('named'),
        `create publication copy for table ${tables.map(({ name }) => name).join()}`,
      )
      await query(urlOf('named'), `select pg_create_logical_replication_slot('copy', 'pgoutput')`)
      await query(
        place.url,
        `create subscription copy connection '${urlOf('named')}' publication copy with (create_slot = false)`,
      )
      const copying = `select from pg_subscription_rel where srsubstate not in ('s', 'r')`
      await expect.poll(() => query(place.url, copying), { timeout: 300_000, interval: 200 }).toEqual([])
      expect(await sentBy(place)).toEqual([])
      const { code, err } = await millrace(place, 'adopt --environment staging')
      expect([code, err]).toEqual([1, expect.stringContaining('drop the subscription first')])
      await query(place.url, 'drop subscription copy')
      await millrace(place, 'migrate')
      await repair(place, 'copy', await failuresOf(place))
      await expectSafeCopy(place)
    }, 600_000)

    it('goes on with new secrets after its key is lost', async () => {
      const place = await createPlace('move', 'named')
      await millrace(place, 'adopt --keep-identity')
      const env = { ...keys, MILLRACE_ENCRYPTION_KEY: `new-${keys.MILLRACE_ROOT_KEY}` }
      expect(await withShop(place, ({ runCron }) => runCron(), env)).toEqual([])
      const sent = await withShop(
        place,
        async ({ shop, runCron }) => {
          for (const { id } of await query<{ id: string }>(place.url, 'select id from millrace.webhooks'))
            await shop().app.store.webhooks.rotateSecret(id, { overlapMs: 0 })
          await runCron()
        },
        env,
      )
      expect(sent).toHaveLength(expected.waiting.length)
    }, 600_000)
  },
)
