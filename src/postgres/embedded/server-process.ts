import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { open, readFile, rename } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Cluster } from './cluster.ts'
import { program } from './installed-postgres.ts'
import { clearReusedPid, livePostmaster } from './postmaster.ts'
import { programOptions, runProgram } from './run-program.ts'

const stopSeconds = 30

/**
 * Starts the server and waits until it accepts connections. Call it only while holding the start lock.
 *
 * It runs in its own session. Otherwise Ctrl-C in the terminal would stop the database at once, before its users
 * have saved what they were doing.
 *
 * @param logFile for the server's own log; that of the start before gets the suffix `.1`
 * @param settings of postgresql.conf, with the port
 * @throws DATABASE_UNAVAILABLE with the server's own message
 */
export async function startServer(
  cluster: Cluster,
  logFile: string,
  settings: Record<string, string | number>,
): Promise<'started' | 'port-taken'> {
  await clearReusedPid(cluster.clusterDir)
  await rename(logFile, `${logFile}.1`).catch(() => {})
  const all = { ...settings, listen_addresses: '127.0.0.1', unix_socket_directories: '' }
  const flags = Object.entries(all).flatMap(([name, value]) => ['-o', `-c "${name}=${value}"`])
  // pg_ctl would pass `-D` and `-l` through a shell, and its user may not be allowed to open the log
  const options = programOptions(cluster.identity)
  options.env.PGDATA = cluster.clusterDir
  const log = await open(logFile, 'a', 0o600)
  // crash recovery of a large folder on a slow disk takes a while
  const control = spawn(
    program(cluster.programs, 'pg_ctl'),
    ['--silent', '--timeout=120', ...flags, 'start'],
    {
      ...options,
      detached: true,
      stdio: ['ignore', log.fd, log.fd],
    },
  )
  const [code] = await once(control, 'exit').finally(() => log.close())
  if (code === 0) return 'started'
  // after its time-out, pg_ctl leaves the server running
  await stopServer(cluster)
  const said = await readFile(logFile, 'utf8')
  if (said.includes('Address already in use')) return 'port-taken'
  const reason =
    said
      .match(/(FATAL|PANIC|HINT|DETAIL):.*/g)
      ?.slice(0, 4)
      .join(' ') ?? said.trim().slice(-500)
  throw new MillraceError('DATABASE_UNAVAILABLE', `The embedded Postgres did not start: ${reason}`, {
    details: { log: logFile },
  })
}

/**
 * Ends open sessions and stops the server of a cluster. If that takes too long, it is stopped as in a crash, which
 * loses nothing. It is fine if the server is not running.
 */
export async function stopServer({ clusterDir, programs, identity }: Cluster): Promise<void> {
  for (const mode of ['fast', 'immediate']) {
    if ((await livePostmaster(clusterDir)) === undefined) return
    await runProgram(
      program(programs, 'pg_ctl'),
      ['-D', clusterDir, '-m', mode, '-t', String(stopSeconds), 'stop'],
      identity,
    )
  }
}

/** Does what {@link stopServer} does, without any program of Postgres. It sends the signals of `pg_ctl`, which Windows lacks. */
export async function stopServerBySignal(clusterDir: string): Promise<void> {
  for (const signal of ['SIGINT', 'SIGQUIT']) {
    const server = await livePostmaster(clusterDir)
    if (server === undefined) return
    try {
      process.kill(server.pid, signal)
    } catch {
      // it has just ended, or belongs to another user
      return
    }
    const deadline = performance.now() + stopSeconds * 1000
    while (performance.now() < deadline && (await livePostmaster(clusterDir)) !== undefined) await delay(50)
  }
}
