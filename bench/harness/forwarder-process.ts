import { spawn, type ChildProcess } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { cpuMsOf } from './cpu-time.ts'
import { withKey } from '../../test/support/encryption.ts'

/** The forwarder as deploy/ starts it on a VM, in a process of its own. */
export interface ForwarderProcess {
  pid: number
  /** Where it answers HTTP; NaN: nowhere. */
  port: number
  /** Memory in use (resident set) in MB: now, and the most so far. */
  memory(): Promise<{ now: number; most: number }>
  /** The CPU time of all its threads so far. */
  cpuMs(): Promise<number>
  stop(signal?: NodeJS.Signals): Promise<void>
}

const root = fileURLToPath(new URL('../../', import.meta.url))

/** How the files in `deploy/` start Node. */
export async function deployedNode(): Promise<{ options: string[]; variables: NodeJS.ProcessEnv }> {
  const unit = await readFile(`${root}deploy/millrace-forwarder.service`, 'utf8')
  const options = /^ExecStart=.*/m
    .exec(unit)![0]
    .split(' ')
    .filter((word) => word.startsWith('--'))
  const variables = [...unit.matchAll(/^Environment=(\w+)=(.*)/gm)].map(([, name, value]) => [name, value])
  return { options, variables: Object.fromEntries(variables) }
}

/** Starts a forwarder on a database, and waits until it delivers. */
export async function startForwarderProcess(
  url: string,
  env: NodeJS.ProcessEnv = {},
  checkout: string = '.',
): Promise<ForwarderProcess> {
  const { options, variables } = await deployedNode()
  return startSendingProcess([...options, `${checkout}/dist/workers/forwarder.js`], {
    ...variables,
    DATABASE_URL: url,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    ...env,
  })
}

/** Starts Node, and waits until it prints "Delivering" or "Serving". */
export async function startSendingProcess(args: string[], env: NodeJS.ProcessEnv): Promise<ForwarderProcess> {
  const child = spawn(process.execPath, args, {
    cwd: root,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = new Promise((resolve) => child.once('exit', resolve))
  const line = await lineWith(child, /Delivering|Serving/)
  return {
    pid: child.pid!,
    port: Number(/"port":(\d+)/.exec(line)?.[1]),
    memory: () => readMemory(child.pid!),
    cpuMs: () => cpuMsOf(child.pid!),
    async stop(signal = 'SIGTERM') {
      child.kill(signal)
      await ended
    },
  }
}

/** Waits for a log line; all the others are read and dropped. */
function lineWith(child: ChildProcess, text: RegExp): Promise<string> {
  return new Promise((resolve, reject) => {
    child.stdout!.on('data', (bytes: Buffer) => text.test(String(bytes)) && resolve(String(bytes)))
    child.once('exit', (code) => reject(new Error(`the forwarder ended with ${code}`)))
  })
}

/** As Linux tells it. */
export async function readMemory(pid: number): Promise<{ now: number; most: number }> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8')
  const mb = (name: string): number => Number(new RegExp(`${name}:\\s+(\\d+) kB`).exec(status)?.[1]) / 1024
  return { now: mb('VmRSS'), most: mb('VmHWM') }
}
