import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { defineApp } from '../../../../src/app/entries/node-app.ts'
import type { createMillrace } from '../../../../src/millrace.ts'
import type { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { bundle, compiled } from '../../../support/compiled.ts'
import { startMillraceProcess, type MillraceProcess } from '../../../support/millrace-process.ts'
import { apiAt, serverEnv, type Api } from './api.ts'
import type { Phase } from './shop.ts'

/** The commit that released each format. */
const commits = {
  1: 'b643d6c23a725d51ce4d0da74fc191e3cb63d851',
  2: 'adc195da53ba9dd82a5c9b48699b475b19ec0505',
  3: '0198df02c8cd88efc00d562472f52dd1e87bd861',
  4: 'c7500492dc71362a8dec0386a9b0a090fe47b474',
  5: 'deb67f3b218c6a9bbefdfbc620ffe85def9d29a1',
  6: '9e3f899d3c2859921016a3ad1436056205dbb503',
  7: 'c83801d0b904df81391a6ace45946794370e4e23',
  8: '721b059db991eac0b0076a01f83c64239984524b',
  9: 'cd497e7bf5441ac89b67ac3d1a89f000cf6cb0de',
  10: '7dee4793cf6c1e952893f5e1b3ec9f05e7179d5d',
  11: 'e5eaf20c84ba5f17a1bde292f5632d95c40542b3',
  12: '4509638ec9150421bf5f3e98b06bd57e0bb2569f',
}

export type Format = keyof typeof commits
export const formats: Format[] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
/** That of the last release, whose processes are the only older ones that run on this version's schema. */
export const lastFormat: Format = formats.at(-1)!
/** The commit of the last release. */
export const lastRelease: string = commits[lastFormat]
/** Those whose fixture has the jobs, sources and watched table of the shop. */
export const formatsWithShop: Format[] = formats.filter((format) => format >= 3)

/** The sources of an earlier release. */
export interface Release {
  format: Format
  folder: string
  /** Its `millrace` command. */
  script: string
  /** The file that exports its {@link Library}. */
  library: string
  remove(): void
}

/** What the programs of these tests use of a release. Those before format 3 have no `defineApp`. */
export interface Library {
  createMillrace: typeof createMillrace
  createNodePostgresDb: typeof createNodePostgresDb
  defineApp: typeof defineApp
}

/** Each release has some of these. */
const librarySources = [
  'src/millrace.ts',
  'src/app/node-app.ts',
  'src/app/entries/node-app.ts',
  'src/db/drivers/node-postgres.ts',
  'src/postgres/db/drivers/node-postgres.ts',
]

const root = fileURLToPath(new URL('../../../../', import.meta.url))

/** Takes a release from git's history, which a shallow clone doesn't have. */
export function checkOut(format: Format): Release {
  const paths = ['src', 'drizzle', 'package.json']
  const input = execFileSync('git', ['archive', commits[format], ...paths], { cwd: root, maxBuffer: 1e8 })
  // inside the project, where its packages are found
  mkdirSync(join(root, '.build'), { recursive: true })
  const folder = mkdtempSync(join(root, '.build', `format-${format}-`))
  installMissing(format, folder)
  execFileSync('tar', ['-xf', '-', '-C', folder], { input })
  const sources = librarySources.filter((path) => existsSync(join(folder, path)))
  writeFileSync(join(folder, 'library.ts'), sources.map((path) => `export * from './${path}'\n`).join(''))
  return {
    format,
    folder,
    script: bundle('src/cli/main.ts', join(folder, 'bundle'), folder),
    library: bundle('library.ts', join(folder, 'library'), folder),
    remove: () => rmSync(folder, { recursive: true }),
  }
}

type Locked = Record<string, { version: string; dependencies?: object }>

/** Installs the release's dependencies that this version no longer has. */
function installMissing(format: Format, folder: string): void {
  const lock = execFileSync('git', ['show', `${commits[format]}:package-lock.json`], {
    cwd: root,
    maxBuffer: 1e8,
  })
  const { packages } = JSON.parse(String(lock)) as { packages: Locked }
  const missing = Object.keys(packages['']?.dependencies ?? {})
    .filter((name) => !existsSync(join(root, 'node_modules', name)))
    .map((name) => `${name}@${packages[`node_modules/${name}`]?.version}`)
  const flags = ['--prefix', folder, '--ignore-scripts', '--no-audit', '--prefer-offline']
  if (missing.length > 0) execFileSync('npm', ['install', ...flags, ...missing], { cwd: folder })
}

type Program = Pick<Release, 'script'>
type Env = Record<string, string>

/** If the developer has set these, they would lead to other databases. */
const unset: Env = { DATABASE_URL: '', DATABASE_URL_UNPOOLED: '', MILLRACE_DATABASES: '' }

/** Runs a command that has to succeed, and returns what it printed. */
export async function runCommand({ script }: Program, args: string[], env: Env): Promise<string> {
  const process = startMillraceProcess({ script, args, env: { ...unset, ...env } })
  if ((await process.exited) !== 0) throw new Error(process.output())
  return process.output()
}

export type Server = MillraceProcess & { port: number; api: Api }

const servers = {
  serve: { args: ['serve', '--deliver', '--host', '127.0.0.1'], ready: '"delivers"', port: /"port":(\d+)/ },
  api: { args: ['serve', '--host', '127.0.0.1'], ready: '"delivers"', port: /"port":(\d+)/ },
  dev: { args: ['dev'], ready: serverEnv.MILLRACE_ROOT_KEY, port: /http:\/\/localhost:(\d+)/ },
}

/** Starts a server on a free port. All but `api` deliver. */
export function startServer({ script }: Program, command: keyof typeof servers, env: Env): Promise<Server> {
  return start(script, servers[command], env)
}

/** Starts the shop with the code of a release, on a free port. */
export function startShopOf({ library }: Release, phase: Phase, env: Env): Promise<Server> {
  const script = compiled('test/upgrade/old-databases/support/shop-process.ts')
  return start(script, { args: [library, phase], ready: 'is open', port: servers.serve.port }, env)
}

/** Starts the app of exports-process.ts with the library of a release or of this version, on a free port. */
export function startExports(library: string, env: Env): Promise<Server> {
  const script = compiled('test/upgrade/old-databases/support/exports-process.ts')
  return start(script, { args: [library], ready: 'is open', port: servers.serve.port }, env)
}

/** What became of the transactions of a busy app. */
export interface Traffic {
  committed: number
  /** The message of each error. */
  failures: string[]
}

/** An app whose transactions publish and send. */
export interface BusyApp extends Pick<MillraceProcess, 'kill'> {
  /** Lets its open transactions end. */
  end(): Promise<Traffic>
}

/** Starts a busy app with the code of a release. */
export async function startTraffic({ library, format }: Release, env: Env): Promise<BusyApp> {
  const script = compiled('test/upgrade/old-databases/support/traffic-process.ts')
  const app = await startUntil('is busy', script, [library, String(format)], env)
  async function end(): Promise<Traffic> {
    if ((await app.stop()) !== 0) throw new Error(app.output())
    await app.said(']}\n')
    return JSON.parse(/^\{"committed".*/m.exec(app.output())![0]) as Traffic
  }
  return { end, kill: app.kill }
}

async function start(script: string, { args, ready, port }: typeof servers.serve, env: Env): Promise<Server> {
  const process = await startUntil(ready, script, args, env)
  const found = Number(port.exec(process.output())?.[1])
  return { ...process, port: found, api: apiAt(found) }
}

/** Optimizing PGlite's WebAssembly takes longer than all that these tests do with it. */
const runtime = [process.execPath, '--liftoff-only']

async function startUntil(ready: string, script: string, args: string[], env: Env): Promise<MillraceProcess> {
  const process = startMillraceProcess({
    runtime,
    script,
    args,
    env: { ...unset, ...serverEnv, PORT: '0', ...env },
  })
  const ended = process.exited.then(() => Promise.reject(new Error(process.output())))
  await Promise.race([process.said(ready, 180_000), ended]).catch(async (error: unknown) => {
    await process.stop()
    throw error
  })
  return process
}
