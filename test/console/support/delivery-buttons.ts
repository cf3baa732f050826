import type { Locator, Page } from 'playwright-core'
import { expect } from 'vitest'
import { createRandom, testSeed } from '../../support/random.ts'
import { button, expectClean, loaded } from './browser.ts'
import type { TestConsole } from './console.ts'
import { arrange, type Fate, type Scene, type SentEvent, type State } from './endpoint-states.ts'

export const places = ['console', 'portal'] as const
export type Place = (typeof places)[number]

interface Visit extends Scene {
  page: Page
  isPortal: boolean
  isStopped: boolean
  having(...fates: Fate[]): SentEvent[]
  /** Opens one of the events with this fate, or a delivered one if there is none. */
  openEvent(fate: Fate): Promise<SentEvent>
}

/** A button on the page, and what has to come of it. */
interface Plan {
  target: Locator
  isOffered: boolean
  /** Answers its dialog. */
  confirm?: () => Promise<unknown>
  says: string
  sends: SentEvent[]
  /** What the server then knows about the webhook. */
  leaves?: object
}

const queued = ({ length }: SentEvent[]): string => `Events queued for sending: ${length}.`
const inDialog = (page: Page, name: string): Promise<void> => button(page.getByRole('dialog'), name).click()
const behind = ({ having }: Visit, { fate, key }: SentEvent): SentEvent[] =>
  fate === 'retrying' ? having('blocked').filter((event) => event.key === key) : []

function send({ page, state, isPortal, isStopped, having }: Visit, within: Page | Locator = page): Plan {
  const target = button(
    within,
    isPortal && state === 'paused'
      ? 'Resume'
      : !isStopped && state !== 'healthy'
        ? `Send undelivered events (${having('dead', 'retrying', 'blocked').length})`
        : /^(Send undelivered events|Turn on and send|Resume deliveries)$/,
  )
  // each key still waits for its retry
  if (state === 'paused')
    return {
      target,
      isOffered: true,
      says: isPortal ? 'The pause has ended.' : 'Resumed where it stopped.',
      sends: [],
      leaves: { state: 'active' },
    }
  const count = queued(having('dead', 'retrying', 'blocked'))
  return {
    target,
    isOffered: state !== 'healthy',
    confirm: async () => !isPortal && having('dead').length > 0 && inDialog(page, 'Send'),
    says: state === 'disabled' ? `${count} The other waiting events follow.` : count,
    sends: having('dead', 'retrying', 'blocked', 'unread'),
    leaves: { state: 'active', unread: 0, dead: 0 },
  }
}

async function sendOne(visit: Visit, fate: Fate): Promise<Plan> {
  const event = await visit.openEvent(fate)
  expect(await visit.page.getByText('To keep the order').count()).toBe(visit.state === 'dead letters' ? 1 : 0)
  return {
    target: button(visit.page, /^(Send again|Send now|Retry now)$/),
    isOffered: !visit.isStopped,
    says: visit.isPortal ? queued([event]) : `Event ${event.offset} is queued for sending.`,
    sends: [event, ...behind(visit, event)],
  }
}

async function replay({ page, isPortal, isStopped, events }: Visit): Promise<Plan> {
  if (isPortal)
    return {
      target: button(page, 'Resend events'),
      isOffered: !isStopped,
      confirm: () => inDialog(page, 'Send again'),
      says: queued(events),
      sends: events,
    }
  await button(page, 'More').click()
  await page.getByRole('menuitem', { name: 'Send again' }).click()
  await page.getByLabel('Published since').fill('2020-01-01T00:00')
  return {
    target: button(page, 'Send again'),
    isOffered: true,
    says: isStopped ? 'Nothing is sent until the webhook is resumed.' : 'queued to be sent again',
    sends: isStopped ? [] : events,
    leaves: { dead: 0, retrying: 0 },
  }
}

/** Every button that changes deliveries. */
export const buttons = {
  'send all': (visit) => send(visit),
  async 'send all after a test'(visit) {
    const { page, isPortal } = visit
    await button(page, /^Send (a )?test event/).click()
    await page.getByText('Response 200').waitFor()
    if (!isPortal) return send(visit, page.getByRole('dialog'))
    await page.getByRole('alert').waitFor({ state: 'detached' })
    return send(visit, page.getByRole('status').filter({ hasText: 'It works' }))
  },
  'send a retry': (visit) => sendOne(visit, 'retrying'),
  'send a dead letter': (visit) => sendOne(visit, 'dead'),
  'send a skipped event': (visit) => sendOne(visit, 'skipped'),
  async 'send a selection'({ page, isPortal, isStopped, state, having }) {
    if (!isPortal && !isStopped) await page.getByLabel('Select all').click()
    if (!isPortal && state === 'dead letters') await page.getByText('To keep the order').waitFor()
    return {
      target: button(page, 'Retry now'),
      isOffered: !isPortal && !isStopped && state !== 'healthy',
      says: queued(having(state === 'dead letters' ? 'dead' : 'retrying')),
      sends: state === 'dead letters' ? having('dead') : having('retrying', 'blocked'),
    }
  },
  async 'give up'(visit) {
    const event = await visit.openEvent('retrying')
    return {
      target: button(visit.page, 'Give up'),
      isOffered: event.fate === 'retrying',
      confirm: async () => !visit.isPortal && inDialog(visit.page, 'Give up 1 event'),
      says: visit.isPortal ? 'We have stopped trying.' : `Event ${event.offset} was given up.`,
      sends: visit.isStopped ? [] : behind(visit, event),
      leaves: { dead: visit.having('dead').length + 1 },
    }
  },
  replay,
  skip: ({ page, isStopped, isPortal }) => ({
    target: button(page, 'Skip and resume'),
    isOffered: isStopped,
    confirm: () => inDialog(page, 'Skip and resume'),
    says: isPortal ? 'New events are being sent again.' : 'Resumed. New events are sent.',
    sends: [],
    leaves: { state: 'active', unread: 0 },
  }),
  async 'pause or resume'({ page, isStopped, isPortal }) {
    if (isPortal) {
      await page.getByRole('link', { name: 'Settings' }).click()
      await button(page, 'Save').waitFor()
    }
    return {
      target: button(page, /^(Pause|Resume)$/),
      isOffered: !(isPortal && isStopped),
      says: isStopped ? 'Resumed where it stopped.' : isPortal ? 'In this portal' : 'by: API key root',
      sends: [],
      leaves: { state: isStopped ? 'active' : 'paused' },
    }
  },
} satisfies Record<string, (visit: Visit) => Plan | Promise<Plan>>

export type ButtonName = keyof typeof buttons

export async function openEndpoint(site: TestConsole, place: Place, { id, tenant }: Scene): Promise<Page> {
  if (place === 'console') return site.open(`/webhooks/${id}`)
  const { url } = await site.client.createPortalLink({ tenant, stream: tenant, language: 'en' })
  const page = await site.open(url.slice(site.url.length))
  await page.getByRole('link', { name: tenant }).click()
  return page
}

/** Waits until the webhook has nothing left that it would send now. */
export async function settled({ client, world }: TestConsole, id: string): Promise<void> {
  await expect
    .poll(async () => {
      const { state, unread, retrying, blocked } = await client.webhooks.get(id)
      const due = await world.sql(
        `select from millrace.deliveries where webhook_id = $1 and state = 'retrying' and due_at <= now()`,
        [id],
      )
      return state !== 'active' || (unread === retrying + blocked && due.length === 0)
    })
    .toBe(true)
}

/** Presses a button, and compares what the page says with what the endpoint gets, key by key. */
export async function expectTruth(
  site: TestConsole,
  place: Place,
  state: State,
  name: ButtonName,
): Promise<void> {
  const random = createRandom(`${testSeed()} ${place} ${state} ${name}`)
  const scene = await arrange(site, state, random)
  const page = await openEndpoint(site, place, scene)
  await page.getByText('e0.happened').last().waitFor()
  const having = (...fates: Fate[]): SentEvent[] => scene.events.filter(({ fate }) => fates.includes(fate))
  const plan: Plan = await buttons[name]({
    ...scene,
    page,
    having,
    isPortal: place === 'portal',
    isStopped: state === 'paused' || state === 'disabled',
    async openEvent(fate) {
      const event = random.pick(having(having(fate).length > 0 ? fate : 'delivered'))
      await page.locator('summary, td').getByText(event.type).click()
      await page.getByRole('heading', { name: 'Attempts' }).waitFor()
      return event
    },
  })
  await loaded(page)
  if (!plan.isOffered) return expect(await plan.target.count()).toBe(0)
  await plan.target.click()
  await plan.confirm?.()
  await page.locator('[role=status], [role=alert]').getByText(plan.says).waitFor()
  await settled(site, scene.id)
  const byKey = (events: SentEvent[]): SentEvent[] => events.toSorted((a, b) => a.key.localeCompare(b.key))
  expect(byKey(scene.got())).toEqual(byKey(plan.sends))
  expect(await site.client.webhooks.get(scene.id)).toMatchObject(plan.leaves ?? {})
  expectClean(page)
}
