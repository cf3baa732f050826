import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from 'millrace/client'
import { createRandom } from '../../../support/random.ts'
import { isThrough } from '../check/check-delivery.ts'
import { deliveriesOf } from '../check/deliveries-of.ts'
import type { History } from '../history.ts'
import { contend } from './locks.ts'
import { queue, readDeadMessages, send, work } from './messages.ts'
import { persist, type Run } from './run.ts'
import { follow, publish } from './streams.ts'
import { createTransactionLoad } from './transactions.ts'
import { createWebhookLoad, type WebhookLoad } from './webhooks.ts'
import { watchMachine } from '../system/watch-machine.ts'

/** What {@link runUnderLoad} takes. */
export interface LoadOptions {
  seed: string
  services: Run['services']
  /** Where all that is seen is written down. */
  history: History
  /** What happens meanwhile; the load ends with it. */
  trouble(): Promise<void>
  /** Further load, which ends when it is to be quiet. */
  alongside?(run: Run): Promise<void>
}

/** So long everybody gets for what is left, without any more failures. */
const settleMs = 300_000

/**
 * Publishes, sends, reads, receives, works and locks while trouble happens; then heals what was broken, and waits until
 * nothing is left to do.
 */
export async function runUnderLoad({
  seed,
  services,
  history,
  trouble,
  alongside,
}: LoadOptions): Promise<void> {
  const [quiet, over] = [new AbortController(), new AbortController()]
  const random = createRandom(seed)
  const run: Run = { services, history, random, quiet: quiet.signal, over: over.signal }
  const stopWatching = watchMachine(history.failures)
  const transactions = await createTransactionLoad(run)
  const webhooks = await createWebhookLoad(run, services.apiUrls[0]!)
  try {
    const changes = webhooks.change()
    const makers = [transactions.run(), ...startMakers(run), alongside?.(run)]
    const watchers = [webhooks.watch(), ...startWatchers(run)]
    await trouble()
    quiet.abort()
    await Promise.all(makers)
    await settle(run, webhooks, changes)
    over.abort()
    await Promise.all(watchers)
    await webhooks.readDeliveries()
    await readDeadMessages(run, services.apiUrls[0]!)
    await transactions.look()
  } finally {
    quiet.abort()
    over.abort()
    stopWatching()
    await transactions.close()
    await webhooks.receiver.close()
  }
}

/** Those who make something new. */
function startMakers(run: Run): Promise<void>[] {
  const [one = '', two = ''] = run.services.apiUrls
  const [events, messages] = [counter(), counter()]
  return [
    publish(run, one, events),
    publish(run, two, events),
    send(run, one, messages),
    send(run, two, messages),
    ...['x', 'y', 'z'].map((holder, index) => contend(run, index % 2 ? one : two, holder)),
  ]
}

/** Those who take what there is. */
function startWatchers(run: Run): Promise<void>[] {
  const { apiUrls } = run.services
  return apiUrls.flatMap((url, index) => [
    follow(run, url, `reader ${index + 1}`),
    work(run, url),
    work(run, url),
  ])
}

/** First what is well has to get through beside what is broken; then that is healed, and all comes to its end. */
async function settle(run: Run, webhooks: WebhookLoad, changes: Promise<void>): Promise<void> {
  const { history, services } = run
  await until(async () => history.webhooks.every((facts) => isThrough(deliveriesOf(history, facts))))
  history.healedAt = performance.now()
  webhooks.receiver.heal()
  await changes
  const jobs = createClient({ url: services.apiUrls[1]!, key: services.rootKey }).queue(queue)
  await until(async () => {
    const { ready, delayed, blocked, leased } = await persist(run, 'stats', () => jobs.stats())
    const isRead = history.readers.every(({ seen }) => seen.length >= history.published.length)
    return ready + delayed + blocked + leased === 0 && isRead && (await webhooks.isDone())
  })
}

/** What is not done in time shows in the history. */
async function until(isDone: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + settleMs
  while (!(await isDone()) && performance.now() < deadline) await delay(250)
}

function counter(): () => number {
  let last = 0
  return () => ++last
}
