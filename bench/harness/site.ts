import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { watchPostgres } from './cpu-time.ts'
import { addDistance } from './distance.ts'
import { millraceFile, type Entrant } from './entrants.ts'
import type { Base, Lab } from './lab.ts'
import { startPooler } from './pooler.ts'
import { startProgram, type Program } from './program.ts'
import { writeProgram } from './project.ts'

/** `far`: 20 ms away, behind PgBouncer in transaction mode. The direct address is as far. */
export type Place = 'near' | 'far'

/** An installed tool with a new database, which it has migrated itself. */
export interface Site {
  base: Base
  /** The settings of its programs. */
  env: NodeJS.ProcessEnv
  /** Starts a process that has opened the tool, but no worker. */
  run(settings?: { webhookUrl?: string }): Promise<Program>
  /** Returns a function that tells the CPU time of the database's sessions, and of the server's own processes, since now. Needs Linux. */
  watchPostgres(): Promise<() => Promise<number>>
  /** The process ids of the tool's connections. */
  sessions(): Promise<number[]>
  close(): Promise<void>
}

let opened = 0

export async function openSite(lab: Lab, entrant: Entrant, place: Place): Promise<Site> {
  const project = await entrant.project()
  const file = await writeProgram(
    project,
    `import { serve } from './apps/serve.ts'; import { open } from './${entrant.file}'; serve(open)`,
  )
  const base = await lab.openBase(`site-${++opened}`, { isEmpty: true })
  await base.pool.query(`create table orders (id bigserial primary key, data json not null);
    create table outbox (id bigserial primary key, data json not null)`)
  if (entrant.name !== 'bare') await migrate(entrant, file, base.url)
  const route = place === 'near' ? undefined : await routeThroughPooler(base.url)
  const env = {
    DATABASE_URL: base.url,
    MILLRACE_ROOT_KEY: crypto.randomUUID(),
    MILLRACE_ENCRYPTION_KEY: Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString('base64'),
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    ...route?.env,
  }
  const programs: Program[] = []
  async function sessions(): Promise<number[]> {
    const { rows } = await base.pool.query<{ pid: number }>(`select pid from pg_stat_activity
      where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()`)
    return rows.map(({ pid }) => pid)
  }
  return {
    base,
    env,
    sessions,
    async run(settings) {
      const program = startProgram(file, env)
      programs.push(program)
      await program.ask('open', { variant: entrant.variant, ...settings })
      return program
    },
    watchPostgres: () => watchPostgres(base.pool),
    async close() {
      await Promise.all(programs.map((program) => program.stop()))
      await route?.close()
      await base.close()
    },
  }
}

export async function closeSites(sites: readonly Site[]): Promise<void> {
  for (const site of sites) await site.close()
}

/** Millrace has a command for it. The others create their tables when they start. */
async function migrate(entrant: Entrant, file: string, url: string): Promise<void> {
  const env = { DATABASE_URL: url }
  if (entrant.file === millraceFile) {
    const cwd = await entrant.project()
    await promisify(execFile)(process.execPath, [join(cwd, 'node_modules/.bin/millrace'), 'migrate'], {
      cwd,
      env,
    })
    return
  }
  const program = startProgram(file, env)
  await program.ask('open', { variant: entrant.name === 'bullmq' ? 'migrate' : entrant.variant })
  await program.ask('start')
  await program.stop()
}

async function routeThroughPooler(url: string): Promise<{ env: NodeJS.ProcessEnv; close(): Promise<void> }> {
  const pooler = await startPooler(url)
  const urls = [new URL(pooler.through(url)), new URL(url)]
  const distances = await Promise.all(urls.map(({ port }) => addDistance(Number(port), 20)))
  urls.forEach((address, n) => (address.port = String(distances[n]!.port)))
  return {
    env: { DATABASE_URL: urls[0]!.href, DATABASE_URL_UNPOOLED: urls[1]!.href },
    async close() {
      for (const distance of distances) distance.close()
      await pooler.close()
    },
  }
}
