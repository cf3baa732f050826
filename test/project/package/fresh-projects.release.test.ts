import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Miniflare } from 'miniflare'
import { describe, expect, it, onTestFinished } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { overNeon } from '../../support/database-routes.ts'
import { extent } from '../../support/extent.ts'
import { appSettings, doMainJob, mainJobDone } from '../../support/main-job.ts'
import { describeHonoExample, examplePackages } from './hono-example.ts'
import { describeInitializedApps } from './initialized-apps.ts'
import { createAppDatabase } from './support/app-database.ts'
import { receiveFirstWebhook } from './support/first-webhook.ts'
import { timeout, usePackedPackage } from './support/packed.ts'
import { npmRegistry, pnpmAdd, root, runProgram } from './support/programs.ts'

describe('the packed package', { timeout }, () => {
  const { tarball, emptyProject, installed, runIn } = usePackedPackage()

  it('delivers a first webhook, installed by pnpm', async () => {
    const cwd = emptyProject('pnpm')
    await runProgram(cwd, [...pnpmAdd, tarball])
    expect(await receiveFirstWebhook(cwd)).toContain('embedded Postgres')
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
      ...['drizzle-orm@0.45.2', '@opentelemetry/api@1.4.1', 'jest@30.5.2'],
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
      expect(await runIn(project('jest'), ['jest', '--rootDir', '.'])).toMatch(/2 passed/)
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
        extent([name === 'newest' ? 'bundler' : 'node16'], ['node16', 'nodenext', 'bundler']).map(
          (resolution) => ({
            version,
            name,
            resolution,
          }),
        ),
      ),
    )('has types for TypeScript $version with $resolution', async ({ name, resolution }) => {
      const cwd = project(`types-${name}-${resolution}`)
      cpSync(join(root, 'test/project/package/projects/types'), cwd, { recursive: true })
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
        ...extent([], [{ how: 'over TCP', flags: ['nodejs_compat'], compatibilityDate: '2026-04-01' }]),
        { how: 'over TCP', flags: ['nodejs_compat'], compatibilityDate: '2024-09-23' },
        { how: "over Neon's protocol, without Node's modules", flags: [], compatibilityDate: '2026-04-01' },
      ])('runs the example $how, as of $compatibilityDate', async ({ flags: own, compatibilityDate }) => {
        const flags = [...own, 'global_fetch_strictly_public']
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
          bindings: { ...appSettings, ...(own.length > 0 ? { DATABASE_URL: url } : await overNeon(url)) },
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
