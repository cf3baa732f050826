// The programs of examples/python-and-go, which its README explains.
import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import { canRun, isInstalled } from '../../../support/installed.ts'
import { root } from './code-blocks.ts'

export const page = 'examples/python-and-go/README.md'

export type Program = 'invoices' | 'totals' | 'receive'

export interface Language {
  name: string
  isHere: boolean
  /** Copies the programs into a folder, and returns their commands. */
  prepare(folder: string): Promise<(program: Program) => string[]>
}

/** A running program. */
export interface Copy {
  /** All that it has printed. */
  output(): string
  kill(): Promise<unknown>
  /** Resolves once it has stopped. Until one of its threads has taken the signal, the others go on. */
  freeze(): Promise<void>
  thaw(): void
}

/** Debian's libraries are for Debian's Python, which may not be the first on the path. */
const python = ['/usr/bin/python3', 'python3'].find(
  (command) => spawnSync(command, ['-c', 'import flask, psycopg, requests']).status === 0,
)
const debianGoPath = '/usr/share/gocode'

const examples = join(root, 'examples/python-and-go')

export const languages: Language[] = [
  {
    name: 'Python',
    isHere: isInstalled('python3 with Flask, psycopg and requests', python !== undefined),
    async prepare(folder) {
      cpSync(join(examples, 'python'), folder, { recursive: true })
      const flask = ['-m', 'flask', '--app', join(folder, 'receive.py'), 'run', '--port', '0']
      return (program) => [
        python!,
        '-u',
        ...(program === 'receive' ? flask : [join(folder, `${program}.py`)]),
      ]
    },
  },
  {
    name: 'Go',
    isHere: isInstalled(
      'go with golang-github-lib-pq-dev',
      canRun('go', 'version') && existsSync(`${debianGoPath}/src/github.com/lib/pq`),
    ),
    async prepare(folder) {
      const cwd = join(folder, 'src/example.com/shop')
      cpSync(join(examples, 'go'), cwd, { recursive: true })
      // without modules, nothing is downloaded
      const env = { ...process.env, GO111MODULE: 'off', GOPATH: `${folder}:${debianGoPath}` }
      await promisify(execFile)('go', ['build', '-ldflags=-s -w', '-o', 'shop'], { cwd, env })
      return (program) => [join(cwd, 'shop'), program]
    },
  },
]

/** Starts a program with only these variables. It is killed after the test. */
export function startCopy([command, ...options]: string[], env: Record<string, string>): Copy {
  const child = spawn(command!, options, { env: { PATH: process.env.PATH, ...env } })
  const ended = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const kill = (): Promise<unknown> => (child.kill('SIGKILL'), ended)
  onTestFinished(async () => void (await kill()))
  onTestFailed(() => void process.stderr.write(output))
  async function freeze(): Promise<void> {
    child.kill('SIGSTOP')
    await expect.poll(() => String(execFileSync('ps', ['-o', 'state=', '-p', `${child.pid}`]))).toMatch(/^T/)
  }
  return { output: () => output, kill, freeze, thaw: () => void child.kill('SIGCONT') }
}
