import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdir, mkdtemp, chmod, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import pg from 'pg'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { startEmbeddedPostgres } from '../../src/postgres/embedded/embedded-postgres.ts'
import { program } from '../../src/postgres/embedded/installed-postgres.ts'
import { obtainPostgres } from '../../src/postgres/embedded/obtain-postgres.ts'
import { postgresIdentity } from '../../src/postgres/embedded/postgres-user.ts'
import { readPostmaster } from '../../src/postgres/embedded/postmaster.ts'
import { programOptions, type Identity } from '../../src/postgres/embedded/run-program.ts'

const run = promisify(execFile)

/** A Postgres under callgrind, which needs `valgrind` on `PATH`. It is about 50 times slower, but its counts ignore the load. */
export interface CountingPostgres<Prepared> {
  prepared: Prepared
  /**
   * The instructions of a database's sessions during `work`, and of any session that ends in it. With `PROFILES=folder`,
   * their profiles are kept there, for `callgrind_annotate`.
   */
  count(url: string, work: () => Promise<unknown>): Promise<number>
  close(): Promise<void>
}

/** Creates an empty database, and returns its URL. */
export type CreateDatabase = (name: string) => Promise<string>

/** `prepare` migrates and fills its databases at full speed, and closes its sessions. Then the server restarts under callgrind. */
export async function startCountingPostgres<Prepared>(
  prepare: (createDatabase: CreateDatabase) => Promise<Prepared>,
): Promise<CountingPostgres<Prepared>> {
  const dataDir = await mkdtemp(join(tmpdir(), 'millrace-bench-'))
  const plain = await startEmbeddedPostgres({ dataDir, log: silentLog })
  const { url, clusterDir } = plain
  async function remove(): Promise<void> {
    for (const folder of [dirname(clusterDir), dataDir]) await rm(folder, { recursive: true, force: true })
  }
  try {
    const prepared = await prepare((name) => createDatabase(url, name)).finally(plain.stop)
    const identity = await postgresIdentity()
    const dumps = join(dirname(clusterDir), 'dumps')
    await mkdir(dumps)
    await chmod(dumps, 0o777)
    const postgres = program(await obtainPostgres({ dataDir, clusterDir, identity }), 'postgres')
    const stop = await startUnderCallgrind({ postgres, clusterDir, dumps, identity, port: new URL(url).port })
    const admin = new pg.Client({ connectionString: url }).on('error', () => {})
    await admin.connect()
    const counter = { admin, serverPid: (await readPostmaster(clusterDir))!.pid, dumps, identity }
    return {
      prepared,
      count: (counted, work) => count(counter, new URL(counted).pathname.slice(1), work),
      close: () => admin.end().then(stop).finally(remove),
    }
  } catch (error) {
    await remove()
    throw error
  }
}

async function createDatabase(serverUrl: string, name: string): Promise<string> {
  const admin = new pg.Client({ connectionString: serverUrl })
  await admin.connect()
  await admin.query(`create database ${admin.escapeIdentifier(name)}`).finally(() => admin.end())
  return new URL(`/${name}`, serverUrl).href
}

interface Server {
  postgres: string
  clusterDir: string
  dumps: string
  identity: Identity
  port: string
}

/** Returns the function that stops it. */
async function startUnderCallgrind({ postgres, clusterDir, dumps, identity, port }: Server) {
  // vgdb only reaches children that are traced, and a session would inherit the count of the process that forks it
  const sessions = ['--trace-children=yes', '--zero-before=PostgresMain']
  const tool = ['-q', '--tool=callgrind', ...sessions, `--callgrind-out-file=${dumps}/%p`]
  const settings = [
    `port=${port}`,
    'listen_addresses=127.0.0.1',
    'unix_socket_directories=',
    'autovacuum=off',
  ]
  const server = [postgres, '-D', clusterDir, ...settings.flatMap((setting) => ['-c', setting])]
  const options = { ...programOptions(identity), stdio: 'ignore' } as const
  const child = spawn('valgrind', [...tool, ...server], options)
  await once(child, 'spawn')
  const ended = once(child, 'exit')
  const quit = (): boolean => child.kill('SIGQUIT')
  process.once('exit', quit)
  while ((await readPostmaster(clusterDir))?.status !== 'ready') {
    if (child.exitCode !== null) throw new Error('Postgres did not start under callgrind')
    await delay(100)
  }
  return async (): Promise<void> => {
    process.off('exit', quit)
    quit()
    await ended
  }
}

interface Counter {
  admin: pg.Client
  serverPid: number
  dumps: string
  identity: Identity
}

async function count(counter: Counter, database: string, work: () => Promise<unknown>): Promise<number> {
  await takeDumps(counter, database)
  await work()
  return takeDumps(counter, database, process.env.PROFILES)
}

/** Sums and removes what the sessions have counted since their last dump. One that ends leaves a dump by itself. */
async function takeDumps(counter: Counter, database: string, keepIn?: string): Promise<number> {
  const { dumps, identity } = counter
  for (const pid of await settledSessions(counter, database))
    await run('vgdb', [`--pid=${pid}`, 'dump'], programOptions(identity)).catch(async (error: unknown) => {
      if ((await settledSessions(counter, database)).includes(pid)) throw error
    })
  let sum = 0
  for (const name of await readdir(dumps)) {
    const file = join(dumps, name)
    const total = /^totals: (\d+)/m.exec(await readFile(file, 'utf8'))
    if (total === null) continue
    sum += Number(total[1])
    if (keepIn !== undefined) await cp(file, join(keepIn, `${database}.${name}`))
    await rm(file)
  }
  return sum
}

/** A session leaves `pg_stat_activity` before it writes its last dump, so this waits until such processes are gone. */
async function settledSessions({ admin, serverPid }: Counter, database: string): Promise<number[]> {
  for (;;) {
    const { rows } = await admin.query<{ pid: number; datname: string | null }>(
      'select pid, datname from pg_stat_activity',
    )
    const children = (await run('pgrep', ['-P', String(serverPid)])).stdout.trim().split('\n')
    if (children.every((child) => rows.some(({ pid }) => pid === Number(child))))
      return rows.filter(({ datname }) => datname === database).map(({ pid }) => pid)
    await delay(100)
  }
}
