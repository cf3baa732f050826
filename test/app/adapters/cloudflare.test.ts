import { expect, it, vi } from 'vitest'
import { withMillrace } from '../../../src/app/adapters/cloudflare.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createInvocation, hostedApp, subscribe, useSettings } from './support/host.ts'

const settings = useSettings()

/** Cloudflare around a Worker, whose settings only come as bindings. */
function deploy(...given: Parameters<typeof withMillrace>) {
  vi.unstubAllEnvs()
  const worker = withMillrace(...given)
  const due: unknown[] = []
  const delayed: unknown[] = []
  const send = async (body: unknown, { delaySeconds = 0 } = {}) =>
    (delaySeconds > 0 ? delayed : due).push(body)
  const env = {
    ...settings(),
    MILLRACE_QUEUE: { send },
    ASSETS: { fetch: async () => new Response('a file') },
  }
  const context = createInvocation()
  const queue = (name: string, bodies: unknown[]) =>
    worker
      .queue({ queue: name, messages: bodies.map((body) => ({ body })) }, env, context)
      .finally(context.ended)
  return {
    ...{ worker, env, context, delayed, queue },
    fetch: (request: Request | string) =>
      worker.fetch(new Request(request), env, context).finally(context.ended),
    cron: (cron: string) => worker.scheduled({ cron }, env, context).finally(context.ended),
    async consume() {
      while (due.length > 0) await queue('any-name', due.splice(0))
    },
  }
}

it('what the Worker’s own handlers publish is delivered through the queue', async () => {
  const app = hostedApp()
  const orders = app.stream('orders')
  const publish = async () => Response.json(await orders.publish({ type: 'made', data: 1 }))
  const site = deploy(app, { fetch: publish, queue: publish, scheduled: publish })
  const receiver = await subscribe(site.fetch, 'orders')
  const calls = [
    () => site.fetch('https://app.test/millrace-fans'),
    () => site.queue('mine', [null]),
    () => site.cron('0 * * * *'),
  ]
  for (const [before, call] of calls.entries()) {
    await site.consume()
    await call()
    expect(receiver.requests).toHaveLength(before)
  }
  await site.consume()
  expect(receiver.requests).toHaveLength(3)
})

it('only Millrace’s cron trigger is kept from the Worker, whose handlers get their own arguments', async () => {
  const app = hostedApp()
  const drainAll = vi.spyOn(runtimeOf(app), 'drainAll')
  const own = { scheduled: vi.fn<() => void>(), email: () => 'read' }
  const site = deploy(app, own, { cron: '5 5 * * *' })
  for (const cron of ['5 5 * * *', '17 3 * * *']) await site.cron(cron)
  expect(own.scheduled.mock.calls).toEqual([[{ cron: '17 3 * * *' }, site.env, site.context]])
  expect(drainAll).toHaveBeenCalledOnce()
  expect(Reflect.get(site.worker, 'email')()).toBe('read')
})

it('without handlers, assets are served, and foreign messages are never acknowledged', async () => {
  const site = deploy(hostedApp())
  expect(await (await site.fetch('https://app.test/logo.png')).text()).toBe('a file')
  await expect(site.queue('mine', [{}])).rejects.toThrow('nothing handles the queue mine')
  await expect(site.queue('mine', [{}, { millrace: 'wake' }])).rejects.toThrow('a queue of its own')
  await expect(site.queue('mine', [{ millrace: 'wake', streamIds: [] }])).resolves.toBeUndefined()
  expect(() => withMillrace(hostedApp(), () => {})).toThrow('must be an object')
})

it('a portal link has the address of its request', async () => {
  const app = hostedApp({ basePath: '/hooks' })
  const site = deploy(app, {
    fetch: async () => new Response((await app.portalLink('acme', { stream: 'orders' })).url),
  })
  const links = await Promise.all(
    ['one', 'two'].map(async (name) => (await site.fetch(`https://${name}.test/`)).text()),
  )
  expect(links.map((link) => link.split('#')[0])).toEqual([
    'https://one.test/hooks/portal',
    'https://two.test/hooks/portal',
  ])
})

it('the first request starts a new cron, and only a reload of `wrangler dev` sets its timer again', async () => {
  async function timersAfter(url: string): Promise<number> {
    const app = hostedApp({ name: 'reports' })
    app.job('report', { cron: '0 0 29 2 *' }, () => {})
    const site = deploy(app)
    await site.fetch(url)
    await site.consume()
    return site.delayed.length
  }
  expect(await timersAfter('https://app.test/')).toBe(1)
  expect(await timersAfter('https://app.test/')).toBe(0)
  expect(await timersAfter('http://localhost:8787/')).toBe(1)
})
