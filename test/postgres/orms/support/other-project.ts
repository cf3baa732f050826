// Projects with other versions of the clients, on which the checkout's tests run.
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject } from 'vitest'
import { root, runProgram } from '../../../project/package/support/programs.ts'
import { allDrivers } from '../../../suites.mjs'
import { extent } from '../../../support/extent.ts'
import { versionsOf } from '../../../support/newest.ts'
import { clientNames, type Versions } from './versions.ts'

export const timeout = 1_200_000

/** Other tests run the remaining ones, with the checkout's Drizzle. */
const drivers = extent(['node-postgres', 'neon-http', 'neon-ws', 'postgres-js'], allDrivers)

/** Runs a tool of the checkout. If it fails, the error has what it printed. */
function runTool(name: string, args: string[], env: object): Promise<string> {
  return runProgram(root, [join(root, 'node_modules/.bin', name), ...args], { ...env }).catch(
    (error: Error & { stdout: string }) => Promise.reject(new Error(error.message + error.stdout)),
  )
}

export interface OtherProject {
  folder(): string
  /** Returns what the tests have printed. */
  runTests(selection: string[]): Promise<string>
  /** Runs the contract test, with other test files, and checks that each of the project's clients has passed it. */
  runContract(files: string[]): Promise<string>
  /** Compiles a file against the package's declarations. Returns the errors. */
  compile(file: string): Promise<string>
}

/** Installs the packages before the tests of a suite. */
export function useProject(dependencies: Versions, flags: string[], env: object = {}): OtherProject {
  let folder: string
  beforeAll(async () => {
    // inside the checkout, where the drivers are found
    mkdirSync(join(root, '.build'), { recursive: true })
    folder = mkdtempSync(join(root, '.build/orms-'))
    cpSync(join(root, 'test/postgres/orms/project'), folder, { recursive: true })
    writeFileSync(
      join(folder, 'package.json'),
      JSON.stringify({ type: 'module', dependencies: versionsOf(dependencies) }),
    )
    await runProgram(folder, ['npm', 'install', '--ignore-scripts', ...flags], { ...env })
  }, timeout)
  afterAll(() => rmSync(folder, { recursive: true, force: true }), timeout)

  function runTests(selection: string[]): Promise<string> {
    const config = '--config=test/postgres/orms/support/other-versions.config.ts'
    return runTool('vitest', ['run', config, '--maxWorkers=1', '--reporter=verbose', ...selection], {
      ...env,
      TEST_ORM_PACKAGES: folder,
      TEST_ORM_DRIVERS: drivers.join(),
      MILLRACE_TEST_DATABASE_URL: inject('adminUrl'),
      NO_COLOR: '1',
    })
  }
  return {
    folder: () => folder,
    runTests,
    async runContract(files) {
      const printed = await runTests(['test/postgres/orms/clients.ci.test.ts', ...files])
      for (const name of Object.keys(dependencies).filter((one) => one in clientNames))
        expect(printed).toMatch(new RegExp(`✓.*the contract of ${clientNames[name]}`))
      return printed
    },
    async compile(file) {
      await runProgram(root, ['node', 'scripts/build.mjs', '--if-changed'])
      // a copy, so that they import the Drizzle of this folder
      cpSync(join(root, 'dist'), join(folder, 'types'), { recursive: true })
      const options = '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --types node'
      return runTool('tsc', [...options.split(' '), join(folder, file)], env)
    },
  }
}
