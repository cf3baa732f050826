import { describe, expect, it } from 'vitest'
import { withDefaults } from '../../src/app/adapters/with-defaults.ts'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { withKey } from '../support/encryption.ts'
import { appWith, call, rootKey, useApps } from './support/apps.ts'

const apps = useApps()
const settings = (): object => ({ DATABASE_URL: apps.url(), MILLRACE_ROOT_KEY: rootKey })

describe('the option env', () => {
  it('gives its settings to the store, the API and the jobs', async () => {
    const app = appWith({}, { env: { ...settings(), MINE: 'given' } })
    const seen: unknown[] = []
    const job = app.job('reads-env', {}, ({ env }) => void seen.push(env.MINE))
    await app.start()
    await job.send(null)
    await expect.poll(() => seen).toEqual(['given'])
    expect((await call(app, '/v1/streams')).status).toBe(200)
  })

  it('is first read when the app is used, and keeps its connections if a function makes new objects', async () => {
    let calls = 0
    const app = appWith({}, { env: () => ({ ...settings(), CALL: ++calls }) })
    const stream = app.stream('kept')
    expect(calls).toBe(0)
    const { db } = runtimeOf(app).open()
    await stream.publish({ type: 'a', data: 1 })
    expect(runtimeOf(app).open().db).toBe(db)
    expect(calls).toBe(1)
  })

  it.each([
    ['no database', false],
    ['a database', true],
  ])('may be filled after the first use, if the process has %s', async (_, hasDatabase) => {
    const env = {}
    const app = appWith(hasDatabase ? { DATABASE_URL: apps.url() } : {}, { env })
    app.store.lock('made-while-a-module-loads')
    Object.assign(env, settings())
    expect((await call(app, '/v1/streams')).status).toBe(200)
  })

  it("comes before the process and the platform's defaults, and leaves the rest to them", () => {
    const queue = { send: async () => {} }
    const ofProcess = { DATABASE_URL: 'postgres://a.test/a', DATABASE_URL_UNPOOLED: 'postgres://b.test/a' }
    const defaults = {
      MILLRACE_PUBLIC_URL: 'https://a.test/millrace',
      MILLRACE_QUEUE: queue,
      REGION: 'default',
    }
    const env = { ...settings(), MILLRACE_PUBLIC_URL: '', MILLRACE_QUEUE: { ...queue }, REGION: 'given' }
    const opened = runtimeOf(appWith(withDefaults({}, ofProcess, defaults), { env })).open()
    expect(opened.env).toEqual({ ...defaults, ...settings(), ...withKey, REGION: 'given' })
    expect(opened.env.MILLRACE_QUEUE).toBe(queue)
  })

  it('has to be an object, or a function that returns one', () => {
    expect(() => defineApp({ env: '.env' as never })).toThrow('env must be an object')
    for (const env of [() => undefined as never, async () => ({})])
      expect(() => runtimeOf(defineApp({ env })).open()).toThrow('env must return an object')
  })
})
