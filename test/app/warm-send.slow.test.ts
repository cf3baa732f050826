import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { useApps } from './support/apps.ts'

const apps = useApps()

it("a warm send in the caller's transaction executes at most 25 source files", async () => {
  const script = fileURLToPath(new URL('support/warm-send.ts', import.meta.url))
  const env = { ...process.env, DATABASE_URL: apps.url() }
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', script], { env })
  const files = JSON.parse(stdout)
  expect(files).toContain('postgres/db/call-function.ts')
  expect(files.length, files.join('\n')).toBeLessThanOrEqual(25)
})
