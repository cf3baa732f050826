import { spawnSync } from 'node:child_process'
import { expect } from 'vitest'
import { folderWith } from '../../../support/folder-with.ts'
import type { CodeBlock } from './code-blocks.ts'

/** The arguments of each call of a program in pieces of shell. One Bash takes them all apart, and finds no other program. */
export function callsIn(blocks: CodeBlock[], program: string, env: Record<string, string> = {}): string[][] {
  // one write for each call, since those of a pipeline run at the same time
  const note = String.raw`${program}() { printf -v call '%s\037' "$@"; printf '%s\036' "$call" >&3; }`
  const each = `PATH=\n${note}\nfor code; do (eval "$code"); done`
  const { output, stderr } = spawnSync('/bin/bash', ['-c', each, 'bash', ...blocks.map(({ code }) => code)], {
    // redirections still write files
    cwd: folderWith({}),
    encoding: 'utf8',
    env: { DATABASE_URL: 'postgres://', ...env },
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  })
  expect(stderr).not.toContain('syntax error')
  const calls = output[3]!.split('\u001e').slice(0, -1)
  return calls.map((call) => call.split('\u001f').slice(0, -1))
}
