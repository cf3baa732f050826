import { spawnSync } from 'node:child_process'
import { lstatSync } from 'node:fs'
import { join } from 'node:path'
import type { Draft } from './edits/draft.ts'

/** Whether secrets in this file would stay out of git. A link may lead to a file that git tracks. */
export function canKeepSecrets(draft: Draft, file: string): boolean {
  const found = lstatSync(join(draft.folder, file), { throwIfNoEntry: false })
  return found?.isFile() !== false && git(draft, 'ls-files', '--error-unmatch', file) !== 0
}

/** Adds text to a file, and makes git ignore it. Only its owner can read a new one. */
export function appendSecrets(draft: Draft, file: string, text: string): void {
  const status = git(draft, 'check-ignore', '--quiet', file)
  // any other status: there is no repository yet, or no git
  const isIgnored = status === 0 || (status !== 1 && draft.read('.gitignore').split(/\r?\n/).includes(file))
  if (!isIgnored) draft.append('.gitignore', `${file}\n`)
  draft.append(file, text, 0o600)
}

function git({ folder }: Draft, ...args: string[]): number | null {
  return spawnSync('git', args, { cwd: folder, stdio: 'ignore' }).status
}
