import { afterAll, beforeAll, onTestFinished } from 'vitest'
import { defineApp, type App, type AppOptions } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { encryptionKey } from '../../support/encryption.ts'

export const rootKey = 'f3a9c1e7b5d2084661ce'

/** An app with these variables instead of the process's, and by default the tests' encryption key. It is closed after the test. */
export function appWith(env: Record<string, unknown>, options: AppOptions = {}): App {
  env.MILLRACE_ENCRYPTION_KEY ??= encryptionKey
  const app = defineApp({ log: silentLog, ...options })
  runtimeOf(app).setHost(() => ({ env }))
  onTestFinished(() => app.close())
  return app
}

/** One database for the tests of a file, and apps on it. */
export function useApps(): { url(): string; create(options?: AppOptions, env?: object): App } {
  let database: TestDatabase
  beforeAll(async () => void (database = await createMigratedDatabase()))
  afterAll(() => database.drop())
  const settings = {
    MILLRACE_ROOT_KEY: rootKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_ALLOWED_TARGETS: '127.0.0.1/32',
  }
  return {
    url: () => database.url,
    create: (options, env) => appWith({ DATABASE_URL: database.url, ...settings, ...env }, options),
  }
}

/** Calls the app's HTTP API: a POST if there is a body. */
export function call(app: App, path: string, body?: unknown, key = rootKey): Promise<Response> {
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' }
  const sent = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
  return app.fetch(new Request(`http://app.test/millrace${path}`, { headers, ...sent }))
}
