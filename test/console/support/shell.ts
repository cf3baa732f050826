import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'

/** Gives a command to a shell in an empty folder, and checks that it creates no file there. */
export async function paste(command: string, shell = 'bash'): Promise<void> {
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-paste-'))
  const [program, ...flags] = shell.split(' ')
  try {
    const running = promisify(execFile)(program!, flags, { cwd, env: { PATH: process.env.PATH } })
    running.child.stdin!.end(`${command}\n`)
    await running
    expect(readdirSync(cwd)).toEqual([])
  } finally {
    rmSync(cwd, { recursive: true })
  }
}
