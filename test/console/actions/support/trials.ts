import type { Locator, Page, Request } from 'playwright-core'
import { expect } from 'vitest'
import { button } from '../../support/browser.ts'
import type { Arranged, PageAction } from './page-action.ts'

const isWrite = (request: Request): boolean => request.method() !== 'GET'
const isDryRun = (request: Request): boolean => request.postData()?.includes('"dryRun":true') === true
const patiently = { timeout: 30_000 }

const changed = 'after somebody else has changed its subject'
const deleted = 'after somebody else has deleted its subject'

/** The names of the trials that can happen to an action. */
export function trialsOf({ nobodyCan }: PageAction): string[] {
  const impossible = new Set([nobodyCan?.change && changed, nobodyCan?.delete && deleted])
  return Object.keys(trials).filter((name) => !impossible.has(name))
}

/** The bad days of an action. */
export const trials: Record<string, (action: Arranged) => Promise<void>> = {
  async 'offline, and then cancelled'({ page, press, done, times, unsent = noAnswer(page) }) {
    await page.context().setOffline(true)
    try {
      await press.click()
      await unsent.waitFor()
      const cancel = button(page.getByRole('dialog'), 'Cancel')
      if (await cancel.isVisible()) await cancel.click()
    } finally {
      await page.context().setOffline(false)
    }
    await page.getByText('The server is not responding').first().waitFor({ state: 'hidden' })
    await settled(page)
    expect([await times(), await done.count()]).toEqual([0, 0])
  },

  async 'with two clicks at once'({ page, press, done, times }) {
    await press.evaluate((element: HTMLElement) => [element.click(), element.click()])
    await done.first().waitFor()
    await settled(page)
    await expect.poll(times, patiently).toBe(1)
  },

  async 'with a double click that is slower than the server'({ page, press, done, times }) {
    await press.click()
    await done.first().waitFor()
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    await settled(page)
    await expect.poll(times, patiently).toBe(1)
  },

  async 'with a lost response and a second press'({ page, press, done, times }) {
    let thaw: (() => void) | undefined
    let isLost = false
    await page.route('**/v1/**', async (route) => {
      if (isLost || !isWrite(route.request()) || isDryRun(route.request())) return route.fallback()
      isLost = true
      // not earlier, because an action may read before it writes
      thaw = await freeze(page)
      await route.fetch()
      await route.abort()
    })
    await press.click()
    await noAnswer(page).waitFor()
    expect(await done.count()).toBe(0)
    await pressAndThaw(page, press, thaw!)
    await done.first().waitFor()
    await settled(page)
    await expect.poll(times, patiently).toBe(1)
    // sooner than a toast ends by itself
    await noAnswer(page).waitFor({ state: 'hidden', timeout: 4_000 })
  },

  [changed]: (action) => afterOthers(action, action.othersChange),

  [deleted]: (action) => afterOthers(action, action.othersDelete),
}

async function afterOthers(
  { page, press, done, refused = done, times }: Arranged,
  act: Arranged['othersChange'],
): Promise<void> {
  const thaw = await freeze(page)
  const expectKept = await act!()
  await pressAndThaw(page, press, thaw)
  // it says that it has worked, or why not
  await done
    .or(refused)
    .or(page.getByRole('alert'))
    .or(page.getByText(/Not here|no longer exists/))
    .first()
    .waitFor()
  await settled(page)
  await expectKept()
  if ((await done.count()) > 0) await expect.poll(times, patiently).toBe(1)
  else expect(await times()).toBeLessThanOrEqual(1)
}

/** What both pages say of an action without an answer. */
function noAnswer(page: Page): Locator {
  return page.getByText(/did not answer, so this may not have been done/).first()
}

/** Holds back what the page asks for, so that it shows old data. Returns the function that lets it through. */
async function freeze(page: Page): Promise<() => void> {
  let thaw: () => void
  const thawed = new Promise<void>((resolve) => (thaw = resolve))
  await page.route('**/v1/**', async (route) => {
    if (!isWrite(route.request())) await thawed
    await route.fallback()
  })
  return () => thaw()
}

async function pressAndThaw(page: Page, press: Locator, thaw: () => void): Promise<void> {
  await press.click()
  thaw()
  await page.unrouteAll({ behavior: 'wait' })
}

/** Whatever the page was about to send has been answered. */
async function settled(page: Page): Promise<void> {
  await page.evaluate(async () => {
    await new Promise((resolve) => setTimeout(resolve, 300))
    await fetch('/health')
  })
}
