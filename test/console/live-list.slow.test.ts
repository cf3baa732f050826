import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient } from '../../src/client/client.ts'
import { createWorld, type World } from '../webhooks/delivery/support/world.ts'
import { startProcess } from '../support/start-process.ts'
import {
  closePages,
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  startBrowser,
  timeout,
} from './support/browser.ts'
import { withKey } from '../support/encryption.ts'

const rootKey = 'Root-key-0123456789'
let browser: Browser
let world: World

describe.skipIf(!hasBrowser)('a live list, in a page of another origin', { timeout }, () => {
  beforeAll(async () => {
    ;[browser, world] = await Promise.all([startBrowser(), createWorld()])
  })
  afterAll(async () => {
    await closePages()
    await browser.close()
    await world.close()
  })

  it('shows what is published from now on, survives a restart of the server, and misses nothing', async () => {
    const shop = await startShop()
    const env = {
      ...withKey,
      DATABASE_URL: world.url,
      MILLRACE_ROOT_KEY: rootKey,
      MILLRACE_ALLOWED_ORIGINS: shop.origin,
    }
    const start = (port: number) => startProcess(env, { api: { port, hostname: '127.0.0.1' } })
    let millrace = await start(0)
    shop.millrace = `http://localhost:${millrace.port}`
    await world.publish([null], 'orders')

    const page = await openPage(await openProfile(browser))
    await page.goto(shop.origin)
    const shown = () => page.getByRole('listitem').allTextContents()
    const connected = () => page.getByText('Connected', { exact: true }).waitFor()
    await connected()
    await world.publish([null, null], 'orders')
    await expect.poll(shown).toEqual(['1', '2'])

    await millrace.stop()
    await page.getByText('Connection lost').waitFor()
    await world.publish([null, null, null], 'orders')
    millrace = await start(millrace.port)
    await connected()
    await world.publish([null], 'orders')
    await expect.poll(shown).toEqual(['1', '2', '3', '4', '5', '6'])
    expectClean(page)
    await page.close()
    await millrace.stop()
    shop.server.close()
  })
})

/** A site with a list of orders, whose server gives its pages tokens. */
async function startShop() {
  const script = await bundled(`
    import { followStream } from './live.ts'
    const [list, state] = [document.querySelector('ul'), document.querySelector('p')]
    followStream({
      url: await (await fetch('/millrace')).text(),
      stream: 'orders',
      token: async () => {
        const answer = await fetch('/token')
        if (!answer.ok) throw new Error('no token')
        return answer.text()
      },
      onEvent: ({ data }) => list.append(Object.assign(document.createElement('li'), { textContent: data.n })),
      onConnected: (is) => { state.textContent = is ? 'Connected' : 'Connection lost' },
    })`)
  const pages: Record<string, () => Promise<string> | string> = {
    '/': () =>
      '<!doctype html><title>Shop</title><p></p><ul></ul><script type="module" src="/live.js"></script>',
    '/live.js': () => script,
    '/millrace': () => shop.millrace,
    '/token': async () =>
      (await createClient({ url: shop.millrace, key: rootKey }).createToken({ stream: 'orders' })).token,
  }
  const server = createServer(async ({ url = '' }, answer) => {
    const text = await Promise.resolve(pages[url]?.()).catch(() => undefined)
    answer.setHeader('content-type', url.endsWith('.js') ? 'text/javascript' : 'text/html')
    answer.writeHead(text === undefined ? 502 : 200).end(text)
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const shop: { server: Server; origin: string; millrace: string } = {
    server,
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    millrace: '',
  }
  return shop
}

async function bundled(contents: string): Promise<string> {
  const resolveDir = fileURLToPath(new URL('../../src/client', import.meta.url))
  const { outputFiles } = await build({
    stdin: { contents, resolveDir },
    bundle: true,
    write: false,
    format: 'esm',
  })
  return outputFiles[0]!.text
}
