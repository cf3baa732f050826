import { Miniflare } from 'miniflare'
import { expect, it, onTestFinished } from 'vitest'
import { bundleEdge } from '../../../scripts/bundle-edge.mjs'
import { startSite } from './support/site.ts'

const { code } = await bundleEdge('workers/edge.ts')

async function start(
  settings: Record<string, string>,
): Promise<{ status(): Promise<number>; lines: string[] }> {
  const lines: string[] = []
  const miniflare = new Miniflare({
    modules: [{ type: 'ESModule', path: 'worker.js', contents: code }],
    compatibilityDate: '2026-04-01',
    compatibilityFlags: ['nodejs_compat'],
    bindings: {
      DATABASE_URL: 'postgres://db.invalid/none',
      MILLRACE_ROOT_KEY: crypto.randomUUID(),
      ...settings,
    },
    outboundService: { network: { allow: [], deny: [] } },
    handleStructuredLogs: ({ message }: { message: string }) => void lines.push(message),
    cf: false,
  })
  onTestFinished(() => miniflare.dispose())
  await miniflare.ready
  return { lines, status: async () => (await miniflare.dispatchFetch('https://edge.example/healthz')).status }
}

it('the Worker serves with what it has prepared at its start, and warns of a setting once, in a request', async () => {
  const { status, lines } = await start({
    MILLRACE_ENCRYPTION_KEY: Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString('base64'),
    MILLRACE_DOORBELL_URL: 'https://forwarder.example',
    MILLRACE_DOORBELL_SECRET: 'a'.repeat(24),
  })
  expect(lines).toEqual([])
  expect([await status(), await status()]).toEqual([200, 200])
  await expect.poll(() => lines.filter((line) => line.includes('DOORBELL_SECRET'))).toHaveLength(1)
})

it('with a wrong setting, the Worker starts, and its requests fail', async () => {
  expect(await (await start({ MILLRACE_ROOT_KEY: '' })).status()).toBe(500)
})

it('an isolate that outlives a change of the root key only accepts the new one', async () => {
  const site = await startSite({ entry: 'test/runtime/workerd/support/rebound-edge.ts' })
  onTestFinished(site.close)
  const newKey = crypto.randomUUID()
  async function statusWith(key: string): Promise<number> {
    const headers = { authorization: `Bearer ${key}`, 'new-root-key': newKey }
    return (await site.workerd.fetch(new Request('http://edge/v1/streams', { headers }))).status
  }
  await site.call('GET', '/v1/streams')
  expect([await statusWith(site.rootKey), await statusWith(newKey)]).toEqual([401, 200])
})
