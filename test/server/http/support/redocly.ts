import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { createClient } from '../../../../src/client/client.ts'
import { root, runProgram } from '../../../project/package/support/programs.ts'
import { isInstalled } from '../../../support/installed.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { startProcess } from '../../../support/start-process.ts'

export const redocly = join(root, '.ci/provider-sdks/node_modules/.bin/redocly')

export const hasRedocly = isInstalled('Redocly (npm ci --prefix .ci/provider-sdks)', existsSync(redocly))

/** Starts `serve --deliver` with an event type. `run` is a shell in an empty folder, with its address, its key and Redocly. */
export async function serveForRedocly() {
  const database = await createMigratedDatabase()
  onTestFinished(() => database.drop())
  const key = 'mr_root_for_these_tests'
  const { port, stop } = await startProcess(
    { DATABASE_URL: database.url, MILLRACE_ROOT_KEY: key, MILLRACE_ALLOW_INSECURE_TARGETS: '1' },
    { api: { port: 0, hostname: '127.0.0.1' } },
  )
  onTestFinished(stop)
  const url = `http://127.0.0.1:${port}`
  const schema = { type: 'object', properties: { total: { type: 'number' } } }
  await createClient({ url, key }).eventTypes.set('orders', 'order.placed', { schema, example: { total: 1 } })
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-openapi-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const env = {
    MILLRACE_URL: url,
    MILLRACE_KEY: key,
    REDOCLY_TELEMETRY: 'off',
    REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true',
  }
  const run = (code: string) =>
    runProgram(cwd, ['bash', '-ec', code.replace('npx @redocly/cli', `'${redocly}'`)], env)
  return { cwd, run }
}
