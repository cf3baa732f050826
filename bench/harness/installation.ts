import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type pg from 'pg'
import { deployedNode, startSendingProcess, type ForwarderProcess } from './forwarder-process.ts'
import type { Lab } from './lab.ts'
import { withKey } from '../../test/support/encryption.ts'

/** A migrated database, and the `millrace` command of one checkout, with the options in `deploy/`. */
export interface Installation {
  url: string
  pool: pg.Pool
  start(command: 'forward' | 'serve', env?: NodeJS.ProcessEnv): Promise<ForwarderProcess>
  /** Rejects unless the command succeeds. */
  run(command: string, env?: NodeJS.ProcessEnv): Promise<unknown>
  /** Kills its processes, and drops the database. */
  close(): Promise<void>
}

const rootKey = crypto.randomUUID()
let opened = 0

export async function openInstallation(lab: Lab, checkout: string): Promise<Installation> {
  const { url, pool, close } = await lab.openBase(`service_${++opened}`, { isEmpty: true })
  const { options, variables } = await deployedNode()
  const program = [...options, `${checkout}/dist/src/cli/main.js`]
  const settings = {
    ...variables,
    DATABASE_URL: url,
    DATABASE_URL_UNPOOLED: url,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_DOORBELL_PORT: '0',
  }
  const started: ForwarderProcess[] = []
  const run: Installation['run'] = (command, env) =>
    promisify(execFile)(process.execPath, [...program, command], { env: { ...settings, ...env } })
  await run('migrate')
  return {
    url,
    pool,
    run,
    async start(command, env) {
      const address = command === 'serve' ? ['--host', '127.0.0.1', '--port', '0'] : []
      started.push(await startSendingProcess([...program, command, ...address], { ...settings, ...env }))
      return started.at(-1)!
    },
    async close() {
      await Promise.all(started.map((one) => one.stop('SIGKILL')))
      await close()
    },
  }
}

/** A GET, or a POST if there is a body. Rejects unless it succeeds. */
export async function callApi({ port }: ForwarderProcess, path: string, body?: object): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  const answer = await response.text()
  if (!response.ok) throw new Error(`${path} answered ${response.status}: ${answer}`)
}
