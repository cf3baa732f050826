import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { serverless } from '../../../src/app/adapters/node-serverless.ts'
import { wakesTrigger } from '../../../src/admin/settings/vercel-trigger.ts'
import { deploy } from '../../project/platform-builds/support/vercel/deployment.ts'
import { useShop } from '../../work/steps/support/app-hosts.ts'
import { compiled } from '../../support/compiled.ts'
import { folderWith } from '../../support/folder-with.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createInvocation, hostedApp } from './support/host.ts'
import { withKey } from '../../support/encryption.ts'

const shop = useShop()
const writes = 600

/** A build with a route, and the function of the queue. */
function build(): string {
  const program = pathToFileURL(compiled('test/app/adapters/support/crowded-function.ts')).href
  const functionOf = (name: string, config?: object): Record<string, string> => ({
    [`.vercel/output/functions/${name}.func/index.mjs`]: `export * from '${program}'`,
    [`.vercel/output/functions/${name}.func/.vc-config.json`]: JSON.stringify({
      handler: 'index.mjs',
      ...config,
    }),
  })
  return folderWith({
    '.vercel/output/config.json': '{}',
    ...functionOf('orders'),
    ...functionOf('wakes', { experimentalTriggers: [{ ...wakesTrigger, consumer: 'millrace' }] }),
  })
}

it.runIf(process.platform === 'linux')(
  'N6: 600 writes at once on an instance of Vercel share wakes, and stay within its file descriptors',
  async () => {
    const { origin, functions, queue } = await deploy(build(), {
      DATABASE_URL: shop.url(),
      WRITES: String(writes),
    })
    const post = async (_: unknown, n: number): Promise<number> =>
      (await fetch(`${origin}/orders${n % 60 === 59 ? '?paid' : ''}`, { method: 'POST' })).status
    expect(new Set(await Promise.all(Array.from({ length: writes }, post)))).toEqual(new Set([204]))
    await expect.poll(() => shop.query('select from millrace.runs')).toHaveLength(writes / 60)
    await expect.poll(() => [...functions.values()].every((one) => one.isSuspended())).toBe(true)
    expect([...functions.values()].map(({ log }) => log).join('')).not.toContain('EMFILE')
    expect(queue.delivered).toBeLessThan(writes / 2)
  },
)

it.each(['accepts', 'refuses'])(
  'N6: writes to many streams are all delivered if the queue %s their shared wakes',
  async (kind) => {
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    const env = { ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1', MILLRACE_ALLOWED_TARGETS: '127.0.0.1/32' }
    const app = hostedApp({ name: kind, databaseUrl: shop.url(), env })
    const { waitUntil, ended } = createInvocation()
    async function send(wake: unknown, { delaySeconds = 0 } = {}): Promise<void> {
      if (kind === 'refuses') throw new Error('The queue is down')
      if (delaySeconds === 0) waitUntil(consume([wake], 600_000))
    }
    const { consume } = serverless(app, { waitUntil, waitUntilMs: 600_000, queue: { send } })
    const streams = Array.from({ length: 12 }, (_, n) => `${kind}-${n}`)
    for (const stream of streams)
      await app.store.webhooks.create({ stream, url: `${receiver.url}/${stream}` })
    await ended()
    await Promise.all(streams.map((name) => app.store.stream(name).publish({ type: 'made', data: null })))
    await ended()
    const received = await receiver.waitFor(streams.length, 60_000)
    expect(new Set(received.map(({ path }) => path.slice(1)))).toEqual(new Set(streams))
  },
)
