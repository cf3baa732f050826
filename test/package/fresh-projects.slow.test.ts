import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { Miniflare } from 'miniflare'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import manifest from '../../package.json' with { type: 'json' }
import { createDeferred } from '../../src/postgres/wakes/deferred.ts'
import { deadLinksIn, pagesIn } from '../docs/support/dead-links.ts'
import { overNeon } from '../support/database-routes.ts'
import { createTestDatabase } from '../support/database.ts'
import { isLong } from '../support/long-tests.ts'
import { appSettings, doMainJob, mainJobDone } from '../support/main-job.ts'
import { describeHonoExample, examplePackages } from './hono-example.ts'
import { describeInitializedApps } from './initialized-apps.ts'
import { createAppDatabase } from './support/app-database.ts'
import { receiveFirstWebhook } from './support/first-webhook.ts'
import { npmRegistry, cloneCheckout, root, runProgram, shellEnv } from './support/programs.ts'

const minutes = 60_000

// They install packages from the registry, which takes a minute or more.
describe('the packed package', { timeout: 20 * minutes }, () => {
  let home: string
  let clone: string
  let tarball: string
  let isBuiltByInstall: boolean
  const packing = createDeferred<void>()
  /** One follows the other, beside the tests of the one before, because they mostly wait for the registry. */
  let projectInstalls: Promise<unknown> = packing.promise
  beforeAll(() => pack().finally(packing.resolve), 20 * minutes)
  afterAll(async () => {
    await projectInstalls
    rmSync(home, { recursive: true, force: true })
  }, 20 * minutes)

  async function pack(): Promise<void> {
    home = mkdtempSync(join(tmpdir(), 'millrace-fresh-'))
    // as root, Postgres runs as another user
    chmodSync(home, 0o755)
    clone = join(home, 'millrace')
    tarball = join(home, `millrace-${manifest.version}.tgz`)
    // CI starts with an install, which builds the checkout, and takes a minute
    if (isLong) {
      await cloneCheckout(clone)
      await runProgram(clone, ['npm', 'install'])
      isBuiltByInstall = existsSync(join(clone, manifest.bin.millrace))
    }
    await runProgram(isLong ? clone : root, ['npm', 'pack', '--silent', '--pack-destination', home])
  }

  function emptyProject(name: string): string {
    const cwd = join(home, name)
    mkdirSync(cwd)
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
    return cwd
  }

  /** Installs the package, and others beside it, where no other package is found. Projects are folders in there. */
  function installed(name: string, packages: readonly string[] = []): (folder?: string) => string {
    const installing = projectInstalls.then(() =>
      runProgram(emptyProject(name), ['npm', 'install', tarball, ...packages]),
    )
    projectInstalls = installing.catch(() => {})
    beforeAll(async () => void (await installing), 20 * minutes)
    return (folder = '') => join(home, name, folder)
  }

  /** Runs a program of a project, on a database of its own, and returns what it prints. */
  async function runIn(cwd: string, command: string[], env = {}): Promise<string> {
    const source = join(root, 'test/package/projects', cwd.slice(cwd.lastIndexOf('/') + 1))
    cpSync(source, cwd, { recursive: true })
    const database = await createTestDatabase()
    try {
      const PATH = `${join(cwd, '../node_modules/.bin')}:${shellEnv.PATH}`
      const settings = { PATH, HOME: home, DATABASE_URL: database.url, ...env }
      return await runProgram(cwd, command, settings)
    } finally {
      await database.drop()
    }
  }

  it('has at most 820 files', async () => {
    const listed = await runProgram(home, ['tar', '-tzf', tarball])
    expect(listed.trim().split('\n').length).toBeLessThanOrEqual(820)
  })

  describe('with nothing beside it', () => {
    const project = installed('alone')

    it('works with ES modules and the newest Drizzle', async () => {
      expect(await runIn(project('esm'), ['node', 'main.mjs'])).toBe('order.placed orders')
    })

    it('has at most 15 MB', () => {
      const folder = project('node_modules/millrace')
      const sizes = readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((name) => !name.startsWith('node_modules'))
        .map((name) => statSync(join(folder, name)))
        .map((found) => (found.isFile() ? found.size : 0))
      expect(sizes.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(15e6)
    })

    it('has the manual and llms.txt, with links that work there, and nothing else of the site', () => {
      const folder = project('node_modules/millrace')
      const isManual = (page: string): boolean => /^llms\.txt$|^docs\/(?!contributing\/)/.test(page)
      expect(pagesIn(folder).filter(isManual).toSorted()).toEqual(pagesIn(root).filter(isManual).toSorted())
      expect(deadLinksIn(folder)).toEqual([])
      const others = /^(contributing|node_modules|\.vitepress|package.*\.json)$/
      expect(readdirSync(join(folder, 'docs')).filter((name) => others.test(name))).toEqual([])
    })

    it("has the console's and the portal's scripts only once", () => {
      const folder = project('node_modules/millrace')
      const scripts = readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((name) => /\.c?js$/.test(name))
        .map((name) => ({ name, text: readFileSync(join(folder, name), 'utf8') }))
      const having = (part: string): string[] =>
        scripts.filter(({ text }) => text.includes(part)).map(({ name }) => name)
      expect(having('__REACT_DEVTOOLS_GLOBAL_HOOK__')).toHaveLength(1)
      expect(having('mantine-color-scheme-value')).toHaveLength(1)
    })

    it('works with CommonJS', async () => {
      expect(await runIn(project('commonjs'), ['node', 'main.cjs'])).toBe('hello')
    })

    it('downloads Postgres for `npx millrace dev`, and delivers a webhook', async () => {
      // an installed Postgres would be used instead of the download
      const folders = shellEnv.PATH!.split(':').filter((one) => !existsSync(join(one, 'postgres')))
      const PATH = [dirname(process.execPath), ...folders].join(':')
      expect(await receiveFirstWebhook(project(), { PATH })).toContain('Downloading Postgres')
    })
  })

  describe('delivers a first webhook', () => {
    const pnpm = ['npx', '--yes', 'pnpm@12.30.1', 'add']

    it.runIf(isLong)('in a clone, after `npm install` alone', async () => {
      expect(isBuiltByInstall).toBe(true)
      expect(await receiveFirstWebhook(clone)).not.toContain('Building')
    })

    const installs: [string, (gitUrl: string) => string[]][] = [
      ['pnpm from the tarball', () => [...pnpm, tarball]],
      ['npm from git', (url) => ['npm', 'install', '--allow-git=all', url]],
      ['pnpm from git', (url) => [...pnpm, `--allow-build=millrace@${url}`, url]],
    ]

    // one from git installs all tools and builds, as the clone has done
    it.each(isLong ? installs : installs.slice(0, 1))('installed by %s', async (name, command) => {
      const cwd = emptyProject(name.replaceAll(' ', '-'))
      await runProgram(cwd, command(`git+file://${clone}`))
      expect(await receiveFirstWebhook(cwd)).toContain('embedded Postgres')
    })
  })

  // Yarn 1 takes the newest of each range, and refuses it if it needs a newer Node.
  it('is installed by Yarn 1, because no dependency demands a newer Node than this one', async () => {
    const cwd = emptyProject('yarn-1')
    const registry = await npmRegistry(cwd)
    writeFileSync(join(cwd, '.yarnrc'), `disable-self-update-check true\nregistry "${registry}"\n`)
    const yarn = ['npx', '--yes', 'yarn@1.22.22', '--non-interactive', '--cache-folder', join(cwd, 'cache')]
    await runProgram(cwd, [...yarn, 'add', `file:${tarball}`])
    expect(existsSync(join(cwd, 'node_modules/.bin/millrace'))).toBe(true)
  })

  describe('with the oldest Drizzle that fits, and tools', () => {
    const compilers = { '5.6': 'oldest', '7.0': 'newest' }
    const project = installed('tools', [
      ...['drizzle-orm@0.44.0', '@opentelemetry/api@1.4.1', 'jest@30.5.2'],
      ...['@electric-sql/pglite', '@types/node'].map(locked),
      ...Object.entries(compilers).map(([version, name]) => `${name}@npm:typescript@${version}`),
    ])

    it('works with ES modules', async () => {
      expect(await runIn(project('esm'), ['node', 'main.mjs'])).toBe('order.placed orders')
    })

    it("records spans with the app's older OpenTelemetry", async () => {
      expect(await runIn(project('tracing'), ['node', 'main.mjs'])).toBe('send emails')
    })

    it('works in Jest', async () => {
      expect(await runIn(project('jest'), ['jest', '--rootDir', '.'])).toMatch(/3 passed/)
    })

    it('tests an app in Jest, with the flag that PGlite needs', async () => {
      const node = ['node', '--experimental-vm-modules', '--liftoff-only']
      const jest = ['../node_modules/.bin/jest', '--rootDir', '.']
      expect(await runIn(project('jest-app'), [...node, ...jest])).toMatch(/1 passed/)
    })

    it('works in Jest with ES modules', async () => {
      const jest = ['node', '--experimental-vm-modules', '../node_modules/.bin/jest', '--rootDir', '.']
      expect(await runIn(project('jest-esm'), jest)).toMatch(/1 passed/)
    })

    it('works on PGlite', async () => {
      // to optimize its WebAssembly would take most of the time
      const command = ['node', '--liftoff-only', '--test', 'orders.mjs']
      expect(await runIn(project('pglite'), command)).toMatch(/pass 1/)
    })

    it.each(
      Object.entries(compilers).flatMap(([version, name]) =>
        (isLong ? ['node16', 'nodenext', 'bundler'] : name === 'newest' ? ['bundler'] : ['node16']).map(
          (resolution) => ({
            version,
            name,
            resolution,
          }),
        ),
      ),
    )('has types for TypeScript $version with $resolution', async ({ name, resolution }) => {
      const cwd = project(`types-${name}-${resolution}`)
      cpSync(join(root, 'test/package/projects/types'), cwd, { recursive: true })
      // a file is an ES module or CommonJS, as its name says
      for (const file of ['app.mts', 'app.cts']) cpSync(join(cwd, 'app.ts'), join(cwd, file))
      const options = {
        ...{ module: resolution === 'bundler' ? 'esnext' : resolution, moduleResolution: resolution },
        ...{
          target: 'es2022',
          lib: ['es2023', 'dom', 'dom.iterable', 'esnext.disposable'],
          types: ['node'],
        },
        ...{ strict: true, exactOptionalPropertyTypes: true, noEmit: true, skipLibCheck: false },
        declaration: true,
      }
      const files = ['app.mts', 'app.cts', 'everything.mts']
      writeFileSync(join(cwd, 'everything.mts'), everything())
      writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions: options, files }))
      const stdout =
        name === 'oldest'
          ? await runProgram(cwd, ['node', 'check.cjs'])
          : await runProgram(cwd, [
              'node',
              '../node_modules/newest/bin/tsc',
              '-p',
              '.',
              '--singleThreaded',
            ]).catch((failed: { stdout: string }) => failed.stdout)
      // Drizzle's declarations have errors of their own
      const ours = stdout
        .split('\n')
        .filter((line) => /^(app|everything)\.|node_modules\/millrace\//.test(line))
      expect(ours).toEqual([])
    })
  })

  describe('beside frameworks', () => {
    const project = installed('frameworks', [
      ...[...examplePackages, 'express'].map(locked),
      ...['prisma', '@prisma/client', '@prisma/adapter-pg'].map((name) => `${name}@7.10.1`),
      // Prisma's would download an engine that isn't needed
      '--ignore-scripts',
    ])

    describeInitializedApps(project)
    describeHonoExample(project)

    describe('Wrangler', () => {
      it('is bundled for Workers', async () => {
        const printed = await runIn(project('workers'), ['wrangler', 'deploy', '--dry-run'])
        expect(printed).toContain('Total Upload')
      })

      it.each([
        ...(isLong ? [{ how: 'over TCP', flags: ['nodejs_compat'], compatibilityDate: '2026-04-01' }] : []),
        { how: 'over TCP', flags: ['nodejs_compat'], compatibilityDate: '2024-09-23' },
        { how: "over Neon's protocol, without Node's modules", flags: [], compatibilityDate: '2026-04-01' },
      ])('runs the example $how, as of $compatibilityDate', async ({ flags, compatibilityDate }) => {
        const cwd = project('workers')
        cpSync(join(root, 'examples/queue-handler/worker.ts'), join(cwd, 'worker.ts'))
        const options = [
          `--compatibility-date=${compatibilityDate}`,
          ...flags.map((flag) => `--compatibility-flag=${flag}`),
        ]
        await runIn(cwd, ['wrangler', 'deploy', 'worker.ts', '--dry-run', '--outdir=out', ...options])
        const url = await createAppDatabase()
        const miniflare = new Miniflare({
          modules: [
            {
              type: 'ESModule',
              path: 'worker.js',
              contents: readFileSync(join(cwd, 'out/worker.js'), 'utf8'),
            },
          ],
          compatibilityDate,
          compatibilityFlags: flags,
          cf: false,
          bindings: { ...appSettings, ...(flags.length > 0 ? { DATABASE_URL: url } : await overNeon(url)) },
        })
        onTestFinished(() => miniflare.dispose())
        expect(await doMainJob((await miniflare.ready).origin, '/signup')).toMatchObject(mainJobDone)
      })
    })
  })
})

/** A package in the version of the checkout, so that a new release of it fails no test. */
function locked(name: string): string {
  const { version } = JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8'))
  return `${name}@${version}`
}

/** Imports every module of the package, but that for a bus which is not installed. */
function everything(): string {
  return Object.keys(manifest.exports)
    .filter((name) => !['./package.json', './node-ts-bus'].includes(name))
    .map((name, index) => `export * as module${index} from 'millrace${name.slice(1)}'\n`)
    .join('')
}
