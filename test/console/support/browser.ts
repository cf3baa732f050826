import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type Axe from 'axe-core'
import { chromium, type Browser, type BrowserContext, type Locator, type Page } from 'playwright-core'
import { expect } from 'vitest'
import { extent } from '../../support/extent.ts'
import { isInstalled } from '../../support/installed.ts'

/** In the order in which they are tried; Debian's is `apt-get install chromium`. */
const names = [
  process.env.CHROMIUM_PATH,
  'chromium',
  'chromium-browser',
  'google-chrome',
  'google-chrome-stable',
]

/** The browser of this machine; undefined: there is none, and its tests are skipped. */
export const executablePath = names.map((name) => name && pathOf(name)).find(Boolean)

export const hasBrowser = isInstalled('Chromium', executablePath !== undefined)

/** Chromium without its windows, which needs half the CPU time. Debian's is `apt-get install chromium-headless-shell`. */
const headlessShell = process.env.CHROMIUM_PATH ? undefined : pathOf('chromium-headless-shell')

function pathOf(name: string): string | undefined {
  if (name.includes('/')) return name
  const found = spawnSync('sh', ['-c', 'command -v "$0"', name], { encoding: 'utf8' })
  return found.stdout.trim() || undefined
}

const quiet = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
]
export const chromiumArgs: string[] = ['--disable-gpu', '--no-first-run', ...quiet]

export function startBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: headlessShell ?? executablePath, args: chromiumArgs })
}

/** What the browser complained of, for {@link expectClean}. */
const complaints = new Map<Page, string[]>()

/** A profile of its own: nobody is logged in. */
export function openProfile(browser: Browser): Promise<BrowserContext> {
  // nothing moves: without a graphics card, each frame costs more than the test
  return browser.newContext({ viewport: { width: 1280, height: 900 }, reducedMotion: 'reduce' })
}

/** Only what never happens takes that long, however busy the machine is. */
const longestMs = 120_000
/** For each test: it waits for several things. */
export const timeout = 4 * longestMs

/** A page whose errors and refusals are kept. */
export async function openPage(profile: BrowserContext): Promise<Page> {
  const page = await profile.newPage()
  page.setDefaultTimeout(longestMs)
  const said: string[] = []
  complaints.set(page, said)
  page.on('pageerror', (error) => void said.push(error.message))
  page.on('console', (message) => {
    // the browser logs each answer that is no success; whether it was to be one shows on the page
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      said.push(message.text())
  })
  return page
}

/** Closes what was opened: pages that stay go on asking the server. */
export async function closePages(): Promise<void> {
  await Promise.all(Array.from(complaints.keys(), (page) => page.close()))
  complaints.clear()
}

/** The button with this name; a text has to be all of it. */
export function button(place: Page | Locator, name: string | RegExp): Locator {
  return place.getByRole('button', { name, exact: typeof name === 'string' })
}

/** The labelled figure that begins with this value. */
export function figure(page: Page, label: string, value: string): Locator {
  return page.locator('dl > div').filter({ hasText: `${label}${value}` })
}

/** What the page asked for has come. */
export async function loaded(page: Page): Promise<void> {
  await page.locator('main h1').first().waitFor()
  await page.waitForFunction(() => document.querySelector('[role=status][aria-label=Loading]') === null)
}

/** Nothing was thrown, and the security policy refused nothing. */
export function expectClean(page: Page): void {
  expect(complaints.get(page)).toEqual([])
}

const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/**
 * Holds the page against axe's rules for WCAG 2.2 AA, and the practices that it knows. What axe can't decide counts as a
 * violation. Where it can't tell the background of a text, the colours of the text's ancestors decide.
 */
export async function expectAccessible(page: Page): Promise<void> {
  // what moves in is half transparent, and would fail for its contrast
  await page.waitForFunction(() =>
    document.getAnimations().every(({ effect }) => effect?.getTiming().iterations !== 1),
  )
  if (await page.evaluate(() => !('axe' in globalThis))) await page.evaluate(axeSource)
  const found = await page.evaluate(async () => {
    const { axe } = globalThis as unknown as { axe: typeof Axe & { commons: { color: AxeColours } } }
    const { Color, flattenColors, getContrast } = axe.commons.color
    const backgroundOf = (element: Element | null): object =>
      element === null
        ? new Color().parseString('white')
        : flattenColors(
            new Color().parseString(getComputedStyle(element).backgroundColor),
            backgroundOf(element.parentElement),
          )
    const hasContrast = (element: Element): boolean =>
      getContrast(backgroundOf(element), new Color().parseString(getComputedStyle(element).color)) >= 4.5
    const { violations, incomplete } = await axe.run({
      resultTypes: ['violations', 'incomplete'],
      elementRef: true,
    })
    const undecided = incomplete.map(({ id, nodes }) => ({
      id,
      nodes: nodes.filter(({ element }) => id !== 'color-contrast' || !hasContrast(element!)),
    }))
    return [...violations, ...undecided].flatMap(({ id, nodes }) =>
      nodes.map(({ target, failureSummary }) => [id, target.join(' '), failureSummary]),
    )
  })
  expect({ url: page.url(), found }).toEqual({ url: page.url(), found: [] })
}

interface AxeColours {
  Color: new () => { parseString(text: string): object }
  flattenColors(top: object, bottom: object): object
  getContrast(background: object, text: object): number
}

/**
 * Checks a page in light on a screen, and in dark on a phone.
 *
 * @param options.always axe is slow, so without this, the short form only checks that the page fits
 */
export async function expectReadable(page: Page, { always = false } = {}): Promise<void> {
  for (const { colorScheme, width } of [
    { colorScheme: 'light', width: 1440 },
    { colorScheme: 'dark', width: 360 },
  ] as const) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize({ width, height: 800 })
    if (always || extent(false, true)) await expectAccessible(page)
    const overflow = await page.evaluate(
      () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
    )
    expect(overflow).toBeLessThanOrEqual(0)
  }
}
