// Runs the samples of docs/webhooks.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { onTestFinished, vi } from 'vitest'
import { bundle } from '../../../support/compiled.ts'
import { freePort } from '../../../support/free-port.ts'
import { startMillraceProcess, type MillraceProcess } from '../../../support/millrace-process.ts'
import { root } from './code-blocks.ts'
import { recipeOf } from './run-recipe.ts'

export const guide = 'webhooks/any-language.md'

type Variables = Record<string, string>

/** Runs a program with only these variables, and returns what it prints. */
export async function run([command, ...args]: string[], env: Variables, cwd?: string): Promise<string> {
  return (await promisify(execFile)(command!, args, { cwd, env: { PATH: process.env.PATH, ...env } })).stdout
}

/** Runs a sample, and throws if a request is refused. Each `https://host` in it becomes `RECEIVER/host`. */
export function runCurl(code: string, env: Variables & { RECEIVER: string }): Promise<string> {
  const strict = String.raw`curl() { command curl -fsS -w '\n' "$@"; }`
  return run(['bash', '-ec', `${strict}\n${code.replaceAll('https://', `${env.RECEIVER}/`)}`], env)
}

/** Starts `forwarder.mjs` of the guide to formats. It is killed after the test. */
export async function startForwarderFile(env: Variables): Promise<MillraceProcess & { url: string }> {
  // inside the repository, where it finds the packages that it imports
  const folder = mkdtempSync(join(root, '.docs-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'forwarder.mjs'), recipeOf('webhooks/formats.md', '// forwarder.mjs'))
  const script = bundle(join(folder, 'forwarder.mjs'), join(folder, 'built'))
  const PORT = String(await freePort())
  const child = startMillraceProcess({ script, env: { ...env, PORT, MILLRACE_ALLOW_INSECURE_TARGETS: '1' } })
  onTestFinished(() => child.kill())
  const url = `http://127.0.0.1:${PORT}`
  await untilReady(url, child)
  return { ...child, url }
}

export function untilReady(url: string, server: { output(): string }): Promise<void> {
  return vi.waitFor(async () => {
    const response = await fetch(`${url}/readyz`).catch(() => null)
    if (!response?.ok) throw new Error(`The server isn't ready: ${server.output()}`)
  }, 30_000)
}
