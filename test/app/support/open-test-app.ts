import { onTestFinished } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { testApp, type TestApp, type TestOptions } from '../../../src/app/testing/test-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'

export async function openTestApp(app: App, options?: TestOptions): Promise<TestApp> {
  const test = await testApp(app, { log: silentLog, ...options })
  onTestFinished(test.close)
  return test
}
