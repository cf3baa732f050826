import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { appWith } from '../../app/support/apps.ts'
import { createInvocation, hostedApp } from '../../app/adapters/support/host.ts'
import { appSettings } from '../../support/main-job.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { remoteDatabase } from './support/remote-database.ts'

afterEach(() => void vi.unstubAllEnvs())

/** As on Cloudflare, the clock doesn't advance while code runs. */
function holdClock(): void {
  const read = performance.now.bind(performance)
  let held: number | undefined
  performance.now = () => {
    if (held === undefined) queueMicrotask(() => (held = undefined))
    return (held ??= read())
  }
  onTestFinished(() => void Reflect.deleteProperty(performance, 'now'))
}

/** A new isolate of a production build, on a remote database where production has run. */
async function startIsolate() {
  const DATABASE_URL = remoteDatabase(await createMigratedDatabase())
  await runtimeOf(appWith({ DATABASE_URL, MILLRACE_DEPLOYMENT: 'earlier' })).ready()
  vi.stubEnv('NODE_ENV', 'production')
  vi.resetModules()
  const { durableObject, withMillrace } = await import('../../../src/app/adapters/cloudflare.ts')
  const [ran, due, context] = [[] as string[], [] as unknown[], createInvocation()]
  const app = hostedApp()
  const mail = app.job('mail', {}, () => void ran.push('mail'))
  const worker = withMillrace(app, { fetch: async () => Response.json(await mail.send(null)) })
  const MILLRACE_OBJECTS = {
    idFromName: String,
    get: () => ({ fetch: async (_: string, { body }: RequestInit) => new Response(String(due.push(body))) }),
  }
  const env = { ...appSettings, DATABASE_URL, MILLRACE_OBJECTS, CF_VERSION_METADATA: { id: 'this' } }
  const stored = new Map<string, unknown>()
  const storage = {
    get: async (key: string) => stored.get(key),
    put: async (key: string, value: unknown) => void stored.set(key, value),
    delete: async (keys: string[]) => keys.map((key) => stored.delete(key)),
  }
  const object = new (durableObject(app))({ id: 'one', storage, ...context }, env)
  return {
    ...{ ran, stored },
    fetch: (url: string, headers: Record<string, string>) =>
      worker.fetch(new Request(url, { headers }), env, context).finally(context.ended),
    alarm: () => object.alarm().finally(context.ended),
  }
}

const ofVisitor = { 'cf-connecting-ip': '127.0.0.1' }

it('J5: production runs its jobs, whatever URL and headers a service binding passes', async () => {
  const { fetch, alarm, ran, stored } = await startIsolate()
  holdClock()
  await fetch('http://localhost/', ofVisitor)
  await fetch('https://shop.test/', { ...ofVisitor, 'mf-original-hostname': 'localhost' })
  await alarm()
  expect([ran, [...stored]]).toEqual([['mail', 'mail'], []])
})

it('J5: an object on Cloudflare ignores the mark of a local server', async () => {
  const { fetch, alarm, ran, stored } = await startIsolate()
  holdClock()
  stored.set('isLocal', true)
  await alarm()
  await fetch('https://shop.test/', { 'cf-ray': '1' })
  await alarm()
  expect(ran).toEqual(['mail'])
})

it.each(['a request', 'an alarm'])(
  "J5: `wrangler dev` runs none of production's jobs, even with a production build, if it starts with %s",
  async (first) => {
    const { fetch, alarm, ran, stored } = await startIsolate()
    if (first === 'an alarm') {
      stored.set('isLocal', true)
      await alarm()
    }
    await fetch('http://localhost:8787/', ofVisitor)
    await alarm()
    expect([ran, [...stored]]).toEqual([[], [['isLocal', true]]])
  },
)
