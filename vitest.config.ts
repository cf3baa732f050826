import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig, type ViteUserConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { isInstalled } from './test/support/installed.ts'
import { isLong } from './test/support/long-tests.ts'
import { findOldestPostgres } from './test/support/oldest-postgres.ts'
import { summaryReporter } from './test/support/summary-reporter.ts'

/** The package by its own name, as the examples import it, is its source here, and a Next.js app has `@/` for its root: what tsconfig.json says. */
function ownName(): { find: RegExp; replacement: string }[] {
  const text = readFileSync(new URL('tsconfig.json', import.meta.url), 'utf8')
  const { paths } = (JSON.parse(text) as { compilerOptions: { paths: Record<string, [string]> } })
    .compilerOptions
  return Object.entries(paths).map(([name, [file]]) => ({
    find: new RegExp(`^${name}$`),
    replacement: fileURLToPath(new URL(file, import.meta.url)),
  }))
}

/** Those that take longest, so that none of them is left for the end, when the other processes have nothing to do. */
const longest = [
  'package/',
  'silence/rounds-',
  'silence/messages',
  'silence/webhooks',
  'orms/versions',
  'fuzz/fuzz',
  'formats/',
  'failover/',
  'chaos/',
  'console/',
  'react/',
  'node/sleep',
  'embedded/embedded-postgres',
  'runtime/',
  'http/node',
  'node-ts-bus/',
  'docs/',
  'contract/',
]

function rank({ moduleId }: TestSpecification): number {
  const at = longest.findIndex((name) => moduleId.includes(`/test/${name}`))
  return at < 0 ? longest.length : at
}

class LongestFirst extends BaseSequencer {
  /**
   * Deals the files out in turn, so that each shard gets some of the longest. Vitest's own order is by path alone, so two
   * machines could disagree about a file that is in several projects, and both leave it out.
   */
  override async shard(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { index, count } = this.ctx.config.shard!
    const name = (file: TestSpecification): string => `${file.project.name} ${file.moduleId}`
    return files
      .toSorted((a, b) => rank(a) - rank(b) || (name(a) < name(b) ? -1 : 1))
      .filter((_, at) => at % count === index - 1)
  }

  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // a process ends when the next file is of another project, and a new one has to load everything again
    const project = (file: TestSpecification): number => this.ctx.projects.indexOf(file.project)
    return (await super.sort(files)).toSorted((a, b) => project(a) - project(b) || rank(a) - rank(b))
  }
}

const slowFiles = 'test/**/*.slow.test.ts'
const platformFiles = 'test/platforms/*.platform.test.ts'
const globalSetup = 'test/support/global-setup.ts'
/** For the contracts in `npm test`, where the HTTP suite runs on neon-http. */
const mainDrivers = ['node-postgres']
export const otherDrivers = ['neon-http', 'neon-ws', 'neon-fetch', 'pglite', 'postgres-js']

const quickTests = {
  include: ['test/**/*.test.ts'],
  exclude: ['test/fixtures/**', slowFiles, platformFiles],
  globalSetup,
  provide: { drivers: mainDrivers },
}

const slowTests = {
  name: 'slow',
  include: [slowFiles],
  globalSetup,
  provide: { drivers: [...mainDrivers, ...otherDrivers] },
}

const platformTests = {
  include: [platformFiles],
  globalSetup: [globalSetup, 'test/platforms/support/install-node.ts', 'test/platforms/support/pack.ts'],
  // they install and build
  testTimeout: 1_200_000,
  hookTimeout: 1_200_000,
}

function filesForEveryDriver(): string[] {
  const folder = new URL('test/', import.meta.url)
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts') && !name.endsWith('.slow.test.ts'))
    .filter((name) =>
      /describeOnEveryDriver\(|inject\('drivers'\)/.test(readFileSync(new URL(name, folder), 'utf8')),
    )
    .map((name) => `test/${name}`)
}

const onOldestPostgres = {
  name: 'postgres-14',
  include: [
    'test/**/*.contract.test.ts',
    'test/app/jobs.test.ts',
    'test/db/{migrate.slow,plans.slow,transactions,settings/settings}.test.ts',
    'test/queues/old-snapshot.slow.test.ts',
    'test/delivery/{retries,routing.slow}.test.ts',
    'test/event-types/catalogue.test.ts',
    'test/formats/{formats,formats.slow}.test.ts',
    isLong ? 'test/http/{node,node.slow}.test.ts' : 'test/http/node.slow.test.ts',
    'test/inbound/sources.test.ts',
    'test/locks/try-acquire.test.ts',
    'test/own-formats/claim-costs.slow.test.ts',
    'test/schedules/{schedules,tick}.test.ts',
    'test/steps/runs.test.ts',
    'test/table-changes/{public-sql,watch-table}.test.ts',
    'test/tenants/erase-tenant.test.ts',
  ],
  globalSetup: 'test/support/oldest-postgres.ts',
  // every driver sends the same SQL
  provide: { drivers: isLong ? [...mainDrivers, ...otherDrivers] : mainDrivers },
}

/** On the newest Postgres, other files run the same HTTP suite, and upgrade each format. */
const onlyOnOldest = ['test/http/node.slow.test.ts', 'test/formats/formats.slow.test.ts']

async function slowProjects(): Promise<ViteUserConfig[]> {
  const hasOldest = isInstalled('Postgres 14', (await findOldestPostgres()) !== undefined)
  const projects = [
    { ...slowTests, exclude: hasOldest && !isLong ? onlyOnOldest : [] },
    {
      name: 'other-drivers',
      include: filesForEveryDriver(),
      globalSetup,
      provide: { drivers: otherDrivers },
    },
    ...(hasOldest ? [onOldestPostgres] : []),
  ]
  return projects.map(configOf)
}

function configOf(options: ViteUserConfig['test']): ViteUserConfig {
  return {
    resolve: { alias: ownName() },
    // The bus's conformance suite has decorators of the older kind; nothing here has any.
    esbuild: { tsconfigRaw: { compilerOptions: { experimentalDecorators: true } } },
    test: {
      setupFiles: [
        'test/support/seed-properties.ts',
        'test/support/end-contexts.ts',
        'test/support/restore-type-parsers.ts',
        'test/support/watch-connections.ts',
      ],
      // Keeps transformed modules for the next run.
      experimental: { fsModuleCache: true },
      // These only end what hangs: on a busy machine, a test of two seconds can take a minute.
      testTimeout: 120_000,
      hookTimeout: 120_000,
      // One second is too short on a machine that is busy with other things.
      expect: { poll: { timeout: 60_000, interval: 20 } },
      // That suite is published as TypeScript, which Node 20 does not run.
      server: { deps: { inline: ['@node-ts/bus-test'] } },
      // Files of one process share what they import: to load it anew for each took a sixth of the time.
      isolate: false,
      // Optimizing PGlite's WebAssembly takes longer than all that the tests then do with it.
      execArgv: ['--liftoff-only'],
      ...options,
    },
  }
}

export default defineConfig(async ({ mode }) =>
  configOf({
    ...(mode === 'slow'
      ? { projects: await slowProjects() }
      : mode === 'platforms'
        ? platformTests
        : quickTests),
    reporters: ['default', summaryReporter],
    sequence: { sequencer: LongestFirst },
    // Two cores are what CI has; more files run while others wait for time-outs and processes.
    maxWorkers: mode === 'platforms' ? 2 : 4,
  }),
)
