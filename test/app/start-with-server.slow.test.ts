import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { startWithServer, type App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { appWith, useApps } from './support/apps.ts'

const apps = useApps()
const isRunning = (app: App): boolean => runtimeOf(app).running !== undefined

afterEach(() => void vi.unstubAllEnvs())

describe('startWithServer', () => {
  it('logs a start that fails, and tries again until it works or the app is closed', async () => {
    const env: Record<string, string> = {}
    const error = vi.fn<() => void>()
    const [closed, kept] = ['closed', 'kept'].map((name) =>
      appWith(env, { name, log: { ...silentLog, error } }),
    )
    await startWithServer(closed!)
    await closed!.close()
    const start = vi.spyOn(runtimeOf(closed!), 'start')
    await startWithServer(kept!)
    expect(error).toHaveBeenCalledTimes(2)
    await expect.poll(() => error.mock.calls.length).toBeGreaterThan(2)
    Object.assign(env, { DATABASE_URL: apps.url() })
    await expect.poll(() => isRunning(kept!)).toBe(true)
    expect(start).not.toHaveBeenCalled()
  })

  it.each([
    ['development', false],
    ['production', true],
  ])('in %s, an app with another name keeps running: %s', async (mode, keepsRunning) => {
    vi.stubEnv('NODE_ENV', mode)
    const [first, second] = ['first', 'second'].map((name) => apps.create({ name }))
    await startWithServer(first!)
    await startWithServer(second!)
    await expect.poll(() => [first!, second!].map(isRunning)).toEqual([keepsRunning, true])
  })

  it.each([
    ['IS_RR_BUILD_REQUEST', 'yes'],
    ['TSS_PRERENDERING', 'true'],
    ['AWS_LAMBDA_FUNCTION_NAME', 'site'],
    ['VERCEL_REGION', 'iad1'],
  ])('starts nothing with %s', async (name, value) => {
    vi.stubEnv(name, value)
    const app = apps.create()
    const start = vi.spyOn(runtimeOf(app), 'start')
    await startWithServer(app)
    expect(start).not.toHaveBeenCalled()
  })
})

describe('work before a process ends', () => {
  const again = "process.once('SIGTERM', () => process.kill(process.pid, 'SIGTERM'))"

  it.each([
    ['has no listener', '', 'SIGTERM'],
    ['closes itself', "process.once('SIGTERM', () => (isClosed = true))", null],
    ['sends the signal again', again, 'SIGTERM'],
    ['only has signal-exit 3', "void (await import('signal-exit')).default(() => {})", 'SIGTERM'],
    ['only has signal-exit 4', "void (await import('signal-exit-4')).onExit(() => {})", 'SIGTERM'],
  ])('finishes in a server that %s', async (_, server, endedBy) => {
    const code = `const { finishBeforeExit } = await import('${new URL('../../src/app/lifecycle/signals.ts', import.meta.url)}')
      let isClosed = false
      const open = setInterval(() => isClosed && clearInterval(open), 10)
      ${server}
      finishBeforeExit(() => new Promise((done) => setTimeout(done, 50)).then(() => console.log('finished')))
      process.kill(process.pid, 'SIGTERM')`
    const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', code])
    const [said, [, signal]] = await Promise.all([child.stdout.toArray(), once(child, 'close')])
    expect([said.join(''), signal]).toEqual(['finished\n', endedBy])
  })
})
