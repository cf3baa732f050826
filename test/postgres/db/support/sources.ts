import { spawn } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readFunctions } from '../../../../scripts/sql-sources.mjs'
import config from '../../../../drizzle.config.ts'

const root = fileURLToPath(new URL('../../../../', import.meta.url))

/** A copy of `drizzle/`, to be changed as a later version would. */
export interface Sources {
  folder: string
  /** The file of a function. */
  pathOf(name: string): string
  /** Replaces parts of a function's source; each must be there. */
  edit(name: string, ...changes: [string, string][]): void
  /** Makes a new function of one that is there. */
  copy(name: string, newName: string, ...changes: [string, string][]): void
  drop(name: string): void
  /** Makes drizzle-kit see a column `locks.old` that has left the schema. */
  hadColumn(column: { notNull: boolean }): void
  /** Runs `npm run db:generate` on the copy; `out` is all that it printed. */
  generate(...flags: string[]): Promise<{ code: number | null; out: string }>
  /** Runs `npm run db:fold` on the copy. */
  fold(...flags: string[]): Promise<{ code: number | null; out: string }>
  /** Runs `npx drizzle-kit` on the copy, with the settings of drizzle.config.ts. */
  kit(...args: string[]): Promise<{ code: number | null; out: string }>
  remove(): void
}

export function copySources(): Sources {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-sources-'))
  cpSync(join(root, 'drizzle'), folder, { recursive: true })
  const pathOf = (name: string): string => join(folder, readFunctions(folder).get(name)!.path)
  const changed = (name: string, changes: [string, string][]): string => {
    let text = readFileSync(pathOf(name), 'utf8')
    for (const [before, after] of changes) {
      if (!text.includes(before)) throw new Error(`${name} does not hold ${before}`)
      text = text.replace(before, () => after)
    }
    return text
  }
  return {
    folder,
    pathOf,
    edit: (name, ...changes) => writeFileSync(pathOf(name), changed(name, changes)),
    copy: (name, newName, ...changes) =>
      writeFileSync(
        join(dirname(pathOf(name)), `${newName}.sql`),
        changed(name, changes).replaceAll(`"millrace"."${name}"`, `"millrace"."${newName}"`),
      ),
    drop: (name) => rmSync(pathOf(name)),
    hadColumn(column) {
      const file = readdirSync(join(folder, 'meta')).find((name) => name.endsWith('_snapshot.json'))
      const path = join(folder, 'meta', file!)
      const snapshot = JSON.parse(readFileSync(path, 'utf8'))
      snapshot.tables['millrace.locks'].columns.old = {
        name: 'old',
        type: 'text',
        primaryKey: false,
        ...column,
      }
      writeFileSync(path, JSON.stringify(snapshot))
    },
    generate: (...flags) => run(['scripts/generate-migration.mjs', '--folder', folder, ...flags]),
    fold: (...flags) => run(['scripts/fold-migrations.mjs', '--folder', folder, ...flags]),
    kit(...args) {
      const settings = join(folder, 'settings.json')
      writeFileSync(settings, JSON.stringify({ ...config, out: relative(root, folder) }))
      return run(['node_modules/drizzle-kit/bin.cjs', ...args, `--config=${settings}`])
    },
    remove: () => rmSync(folder, { recursive: true }),
  }
}

function run(args: string[]): Promise<{ code: number | null; out: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] })
    let out = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => (out += String(chunk)))
    child.on('error', reject)
    child.on('close', (code) => resolve({ code, out }))
  })
}
