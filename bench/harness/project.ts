import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'

const run = promisify(execFile)
const bench = fileURLToPath(new URL('../', import.meta.url))
/** Outside the repository, whose packages a project must not find. Projects stay for the next run. */
const projects = join(tmpdir(), 'millrace-bench-projects')

/** A new project that has installed what `npm pack` makes of a built checkout. Returns its folder. */
export async function installMillrace(checkout: string): Promise<string> {
  const files = [join(checkout, 'package.json')]
  for (const folder of ['dist', 'drizzle']) files.push(...(await filesIn(join(checkout, folder))))
  const changes = await Promise.all(files.map(async (file) => (await stat(file)).mtimeMs))
  return install(`millrace-${hashOf(checkout)}`, hashOf(changes.join()), async (folder) => {
    const { stdout } = await npm(checkout, 'pack', '--ignore-scripts', '--pack-destination', folder)
    return [`./${stdout.trim().split('\n').at(-1)}`]
  })
}

/** A new project with these packages, in the versions that bench/ or the repository has. Returns its folder. */
export async function installPeer(names: readonly string[]): Promise<string> {
  const wanted = await Promise.all(
    names.map(async (name) => {
      const read = (folder: string): Promise<string> =>
        readFile(join(folder, 'node_modules', name, 'package.json'), 'utf8')
      const text = await read(bench).catch(() => read(join(bench, '..')))
      return `${name}@${(JSON.parse(text) as { version: string }).version}`
    }),
  )
  return install(names[0]!, wanted.join(), async () => wanted)
}

async function install(
  name: string,
  version: string,
  packages: (folder: string) => Promise<string[]>,
): Promise<string> {
  const folder = join(projects, name)
  const stamp = join(folder, 'installed.txt')
  if ((await readFile(stamp, 'utf8').catch(() => '')) === version) return folder
  console.log(`  Installing into ${folder}.`)
  await rm(folder, { recursive: true, force: true })
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, 'package.json'), '{ "private": true, "type": "module" }')
  await npm(folder, 'install', '--prefer-offline', '--no-audit', '--no-fund', ...(await packages(folder)))
  await writeFile(stamp, version)
  return folder
}

/**
 * What a project has installed. Megabytes are those on the disk, as `du` counts them. `own` is the tool without its
 * dependencies.
 */
export async function installedSize(
  project: string,
): Promise<{ packages: number; disk: number; own: number }> {
  const modules = join(project, 'node_modules')
  const lock = JSON.parse(await readFile(join(modules, '.package-lock.json'), 'utf8')) as { packages: object }
  const manifest = JSON.parse(await readFile(join(project, 'package.json'), 'utf8')) as {
    dependencies: object
  }
  const tool = Object.keys(manifest.dependencies).find((name) => name !== 'pg')!
  return {
    packages: Object.keys(lock.packages).length,
    disk: await megabytesOf(modules),
    own: await megabytesOf(join(modules, tool)),
  }
}

async function megabytesOf(folder: string): Promise<number> {
  return Number.parseInt((await run('du', ['-sk', folder])).stdout) / 1024
}

/**
 * Writes a program into a project as JavaScript, so that stripping its types isn't measured. The tools stay outside
 * the bundle, and Node loads them from the project.
 *
 * @param source its imports are relative to bench/
 */
export async function writeProgram(project: string, source: string): Promise<string> {
  const outfile = join(project, `program-${hashOf(bench + source)}.js`)
  await build({
    stdin: { contents: source, resolveDir: bench },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    external: [
      'millrace',
      'pg',
      'drizzle-orm',
      'pg-boss',
      'graphile-worker',
      'bullmq',
      'hono',
      '@hono/node-server',
      'undici',
    ],
  })
  return outfile
}

function npm(cwd: string, ...args: string[]): Promise<{ stdout: string }> {
  return run('npm', [...args, '--loglevel=error'], { cwd })
}

async function filesIn(folder: string): Promise<string[]> {
  return (await readdir(folder, { recursive: true })).map((name) => join(folder, name))
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12)
}
