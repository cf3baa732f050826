// What the first `npm start` in a clone costs, beside the first `millrace dev` of the same checkout's build.
//
// Each starts on an empty data folder and with an empty temporary folder, where compilers keep their caches. So each
// creates a cluster and migrates it. The figure is the CPU time until the welcome is printed: of npm, Node, Postgres
// and all their children, also those that have ended. Only Linux tells that.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { readPostmaster } from '../../src/postgres/embedded/postmaster.ts'
import type { Contestant, Part, Sample } from '../harness/case.ts'
import { lastRelease } from '../harness/options.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
/** The unit of the times in /proc/PID/stat. */
const tickMs = 10

interface Usage {
  pid: number
  parent: number
  /** With the children that have ended. */
  cpuMs: number
}

function readUsage(pid: number): Usage[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
    return [{ pid, parent: Number(fields[1]), cpuMs: ticks * tickMs }]
  } catch {
    return []
  }
}

/** The CPU time of these processes and their descendants. */
function cpuMsBelow(tops: readonly number[]): number {
  const all = readdirSync('/proc').map(Number).filter(Number.isInteger).flatMap(readUsage)
  const found = new Set(all.filter(({ pid }) => tops.includes(pid)))
  for (const { pid } of found) for (const one of all) if (one.parent === pid) found.add(one)
  return [...found].reduce((sum, { cpuMs }) => sum + cpuMs, 0)
}

async function startOnce(cwd: string, [file, ...args]: readonly [string, ...string[]]): Promise<Sample> {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-bench-'))
  // for root, Postgres runs as another user, and would keep its data elsewhere
  chmodSync(folder, 0o755)
  const dataDir = join(folder, 'data')
  const clusterDir = join(dataDir, 'pgdata')
  const env = {
    ...process.env,
    TMPDIR: folder,
    MILLRACE_DATA_DIR: dataDir,
    DATABASE_URL: '',
    npm_config_update_notifier: 'false',
  }
  // in a group of its own, because npm doesn't pass signals on
  const child = spawn(file, [...args, '--port', '0'], { cwd, env, detached: true })
  const stop = (): boolean => process.kill(-child.pid!, 'SIGTERM')
  process.once('exit', stop)
  const ended = once(child, 'close').finally(() => process.off('exit', stop))
  child.stderr.pipe(process.stderr)
  let cpu: number | undefined
  for await (const line of createInterface({ input: child.stdout })) {
    if (!line.includes('Press Ctrl-C')) continue
    cpu = cpuMsBelow([child.pid!, (await readPostmaster(clusterDir))!.pid])
    stop()
  }
  await ended
  rmSync(folder, { recursive: true, force: true })
  if (cpu === undefined) throw new Error(`${file} ${args.join(' ')} has ended before its welcome`)
  return { cpu }
}

export const firstStart: Part = {
  async open(_lab, { before }) {
    const close = async (): Promise<void> => {}
    if (process.platform !== 'linux') return { cases: [], notes: ['It is measured on Linux only.'], close }
    const contestants: Contestant[] = [
      { name: 'Millrace', measure: () => startOnce(root, ['npm', 'start', '--']) },
      { name: 'millrace dev', measure: () => startOnce(root, ['node', 'dist/src/cli/main.js', 'dev']) },
    ]
    if (before !== undefined)
      contestants.push({ name: lastRelease, measure: () => startOnce(before, ['npm', 'start', '--']) })
    const title = 'a first `npm start`, until its welcome'
    return { cases: [{ id: 'first-start', title, units: { cpu: 'CPU ms' }, contestants }], close }
  },
}
