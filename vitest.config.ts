import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig, type ViteUserConfig } from 'vitest/config'
import { costReporter } from './test/support/cost-reporter.ts'
import { sequencerFor } from './test/support/cost-sequencer.ts'
import { withKey } from './test/support/encryption.ts'
import { isInstalled } from './test/support/installed.ts'
import { findOldestPostgres } from './test/support/oldest-postgres.ts'
import { summaryReporter } from './test/support/summary-reporter.ts'
import { driversOf, runsOf, suites } from './test/suites.mjs'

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

const globalSetup = 'test/support/global-setup.ts'

const settingsOf: Record<string, ViteUserConfig['test']> = {
  'postgres-14': { globalSetup: 'test/support/oldest-postgres.ts' },
  platforms: {
    globalSetup: [
      globalSetup,
      'test/project/platform-builds/support/install-node.ts',
      'test/project/platform-builds/support/pack.ts',
    ],
    // they install and build
    testTimeout: 1_200_000,
    hookTimeout: 1_200_000,
  },
}

async function projectsOf(suite: keyof typeof suites): Promise<ViteUserConfig[]> {
  const runs = runsOf(suite)
  const { extent } = suites[suite]
  const projects: ViteUserConfig[] = []
  for (const [name, drivers] of Object.entries(driversOf)) {
    const include = runs.filter(({ project }) => project === name).map(({ file }) => file)
    if (include.length === 0) continue
    if (name === 'postgres-14' && !isInstalled('Postgres 14', (await findOldestPostgres()) !== undefined))
      continue
    projects.push(
      configOf({ name, include, provide: { drivers: drivers[extent], extent }, ...settingsOf[name] }),
    )
  }
  return projects
}

export function configOf(options: ViteUserConfig['test']): ViteUserConfig {
  return {
    resolve: { alias: ownName() },
    // The bus's conformance suite has decorators of the older kind; nothing here has any.
    esbuild: { tsconfigRaw: { compilerOptions: { experimentalDecorators: true } } },
    test: {
      globalSetup,
      env: withKey,
      setupFiles: [
        // first, so that it measures the others too
        'test/support/measure-cpu.ts',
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
      // Files of one process share what they import: loading it anew for each would take a sixth of the time.
      isolate: false,
      // Optimizing PGlite's WebAssembly takes longer than all that the tests then do with it.
      // A larger young generation makes the workers collect garbage less often.
      execArgv: ['--liftoff-only', '--min-semi-space-size=32', '--max-semi-space-size=64'],
      ...options,
    },
  }
}

export default defineConfig(async ({ mode }) => {
  const suite = mode === 'test' ? 'quick' : (mode as keyof typeof suites)
  if (!(suite in suites))
    throw new Error(`There is no suite ${mode}. Choose one of ${Object.keys(suites).join(', ')}.`)
  const forScripts = process.env.MILLRACE_TEST_RESULTS ? ['./scripts/suites/results-reporter.mjs'] : []
  return {
    test: {
      projects: await projectsOf(suite),
      reporters: ['default', summaryReporter, costReporter(suites[suite]), ...forScripts],
      coverage: {
        include: ['src/webhooks/engine/**'],
        reporter: ['text'],
        reportsDirectory: '.build/coverage',
        reportOnFailure: true,
      },
      sequence: { sequencer: sequencerFor(suites[suite].extent) },
      // Two cores are what CI has; more files run while others wait for time-outs and processes.
      maxWorkers: suite === 'platforms' ? 2 : 4,
    },
  }
})
