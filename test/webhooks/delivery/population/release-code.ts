import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { migratedTemplate } from '../../../support/migrated.ts'
import type { driveDatabase } from '../../../runtime/edge/support/driven-database.ts'
import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'

/** The engine of a release, on the platform that its own tests used. */
export interface ReleaseCode {
  migratedTemplate: typeof migratedTemplate
  driveDatabase: typeof driveDatabase
  DrivenPlatform: typeof DrivenPlatform
  /** Its platform takes a list of databases. */
  takesList: boolean
}

const root = fileURLToPath(new URL('../../../../', import.meta.url))

/** @param commit default: the working tree */
export async function loadRelease(commit?: string): Promise<ReleaseCode> {
  const folder = commit === undefined ? root : unpack(commit)
  const files = [
    'test/support/migrated.ts',
    'test/runtime/edge/support/driven-database.ts',
    'test/runtime/edge/support/driven-platform.ts',
  ]
  const modules = await Promise.all(files.map((file) => import(pathToFileURL(join(folder, file)).href)))
  return Object.assign(
    { takesList: existsSync(join(folder, 'src/server/databases')) },
    ...modules,
  ) as ReleaseCode
}

function unpack(commit: string): string {
  const paths = ['src', 'drizzle', 'package.json', 'test/support', 'test/runtime/edge/support']
  const input = execFileSync('git', ['archive', commit, ...paths], { cwd: root, maxBuffer: 1e8 })
  // inside the project, where its packages are found
  mkdirSync(join(root, '.build'), { recursive: true })
  const folder = mkdtempSync(join(root, '.build', 'population-'))
  process.once('exit', () => rmSync(folder, { recursive: true }))
  execFileSync('tar', ['-xf', '-', '-C', folder], { input })
  return folder
}
