import { randomBytes } from 'node:crypto'
import pg from 'pg'
import { run } from '../../../cli/support/run.ts'
import { expectDrop } from '../../../support/lost-connections.ts'
import { openLossyLink, type Losses } from './lossy-link.ts'

/** The coordinator, then the workers. */
const servers = (process.env.MILLRACE_TEST_CITUS_URLS ?? '').split(',').filter(Boolean)

/** The condition for tests that need Citus. CI has none, so they are also skipped with MILLRACE_TEST_STRICT=1. */
export function hasCitus(): boolean {
  if (servers.length === 0)
    process.stderr.write('Skipping the tests that need Citus: MILLRACE_TEST_CITUS_URLS is not set.\n')
  return servers.length > 0
}

/** Runs statements in a session of their own, and returns the first column of the last one. */
export async function ask(url: string, ...statements: string[]): Promise<unknown[]> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    let rows: unknown[][] = []
    for (const text of statements) ({ rows } = await client.query({ text, rowMode: 'array' }))
    return rows.map(([first]) => first)
  } finally {
    await client.end()
  }
}

const roles = ['owner', 'runtime', 'publisher'] as const
type Role = (typeof roles)[number]

export type Cluster = Awaited<ReturnType<typeof createCluster>>

/** A new database on each server, still without Citus, and roles that are no superusers. */
export async function createCluster() {
  const name = `citus_${randomBytes(6).toString('hex')}`
  const roleOf = (role: Role): string => `${name}_${role}`
  const losses: Losses = { left: 0 }
  const links = await Promise.all(servers.slice(1).map((server) => openLossyLink(new URL(server), losses)))
  for (const server of servers) {
    await ask(server, ...roles.map((role) => `create role ${roleOf(role)} login`))
    await ask(server, `create database ${name} owner ${roleOf('owner')}`)
  }
  /** @param role default: the superuser */
  function url(role?: Role, node = 0): string {
    const parts = { pathname: `/${name}`, ...(role && { username: roleOf(role) }) }
    return Object.assign(new URL(servers[node]!), parts).href
  }
  async function addWorkers(): Promise<void> {
    for (const node of servers.keys()) await ask(url(undefined, node), 'create extension citus')
    await ask(url(), ...links.map(({ port }) => `select citus_add_node('127.0.0.1', ${port})`))
  }
  async function addCoordinator(): Promise<void> {
    await ask(url(), `select citus_set_coordinator_host('127.0.0.1', inet_server_port())`)
  }
  return {
    url,
    roleOf,
    losses,
    addWorkers,
    addCoordinator,
    /** Runs `millrace` with these arguments. */
    command: (args: string[], at = url('owner')) => run(args, { env: { DATABASE_URL: at } }),
    /** Ends the workers' prepared transactions, as Citus does once a minute. */
    recover: () => ask(url(), 'select recover_prepared_transactions()'),
    async drop(): Promise<void> {
      expectDrop(name)
      for (const server of servers)
        await ask(server, `drop database ${name} with (force)`, `drop role ${roles.map(roleOf).join(', ')}`)
      for (const link of links) link.close()
    },
  }
}
