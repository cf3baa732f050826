import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { builtConsole } from '../../../src/runtime/node/console/built-console.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createLoginCode } from '../../../src/server/http/session.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { startProcess } from '../../support/start-process.ts'
import { closePages, openPage, openProfile, startBrowser, timeout } from './browser.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'

/** A development server with its console, and a browser. */
export interface TestConsole {
  url: string
  rootKey: string
  client: Client
  world: World
  browser: Browser
  /** A page that is logged in; all of them share a profile. */
  open(path?: string): Promise<Page>
  /** Sets the server's clock ahead, so that its tokens expire. */
  passTime(ms: number): void
  close(): Promise<void>
}

/**
 * Starts a console before the tests of a `describe` block, and ends it after them.
 *
 * @param begin gets the console, and can fill it
 */
export function useConsole(
  begin: (site: TestConsole) => unknown,
  settings: () => Promise<Record<string, string>> | Record<string, string> = () => ({}),
): void {
  let site: TestConsole
  beforeAll(async () => {
    site = await startConsole(await settings())
    await begin(site)
  })
  afterEach(closePages)
  afterAll(() => site.close())
}

/** Logs in from a tiny file of the site, because loading a page of the console costs more than most tests do with it. */
async function loggedIn(browser: Browser, url: string): Promise<BrowserContext> {
  const profile = await openProfile(browser)
  const page = await profile.newPage()
  await page.goto(`${url}/favicon.svg`, { timeout })
  const code = await createLoginCode(rootKey, Date.now() + 3_600_000)
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ code }),
  }
  expect(await page.evaluate(async (sent) => (await fetch('/v1/session', sent)).ok, init)).toBe(true)
  await page.close()
  return profile
}

/** Starts what `millrace dev` does, on a database of its own. */
async function startConsole(settings: Record<string, string>): Promise<TestConsole> {
  const consoleFolder = builtConsole((line) => void process.stderr.write(`${line}\n`))
  const [browser, world] = await Promise.all([startBrowser(), createWorld()])
  const env = {
    DATABASE_URL: world.url,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    ...settings,
  }
  const api = { port: 0, hostname: '127.0.0.1' }
  let aheadMs = 0
  const clock = { ...systemClock, date: () => new Date(Date.now() + aheadMs) }
  const ports = { ...createSystemPorts(), clock }
  const { port, stop } = await startProcess(env, { api, local: true, consoleFolder, ports })
  const url = `http://localhost:${port}`
  let profile: Promise<BrowserContext> | undefined
  return {
    ...{ url, rootKey, world, browser },
    client: createClient({ url, key: rootKey }),
    async open(path = '/') {
      const page = await openPage(await (profile ??= loggedIn(browser, url)))
      await page.goto(`${url}${path}`)
      return page
    },
    passTime: (ms) => void (aheadMs += ms),
    async close() {
      await browser.close()
      await stop()
      await world.close()
    },
  }
}
