import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from 'millrace/client'
import { isMillraceError } from 'millrace/errors'
import { checkHistory } from '../../../system/chaos/check/check-history.ts'
import { emptyHistory, type Attempt, type History, type Violation } from '../../../system/chaos/history.ts'
import { startChaosReceiver, type ChaosReceiver } from '../../../system/chaos/load/receiver.ts'
import type { WebhookProfile } from '../../../system/chaos/load/webhook-profiles.ts'
import { createRandom, type Random } from '../../../support/random.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'

export const tenants = ['acme', 'globex', 'initech']
const stream = 'orders'
const patient = { ordering: 'key', maxAttempts: 50, timeoutMs: 30_000, broken: [] } as const
const act: WebhookProfile['act'] = (random) => random.pick(['ok', 'ok', 'ok', 'ok', 'slow', 'error'])

/** What {@link underTenantLoad} takes. */
export interface TenantLoad {
  client: Client
  seed: string
  /** Called once the webhooks are made. */
  begun?: () => Promise<void>
  /** What happens meanwhile; the load ends with it, and what is left is then delivered. */
  trouble(random: Random, history: History): Promise<void>
  /** Whether a request has timed out for its sender. It is then no delivery, whatever the receiver has answered. */
  hasTimedOut?: (attempt: Attempt) => boolean
}

/** What came out: a history in which each tenant counts as a stream of its own. */
export interface LoadReport {
  history: History
  violations: Violation[]
}

interface Run extends LoadReport {
  client: Client
  random: Random
  quiet: AbortSignal
  /** Aborts when nothing more will be published. */
  over: AbortSignal
}

/** Publishes, reads and receives for three tenants while something happens. */
export async function underTenantLoad(load: TenantLoad): Promise<LoadReport> {
  const { client, seed, begun, trouble, hasTimedOut = () => false } = load
  const history = emptyHistory()
  const inTime = (): Attempt[] => history.attempts.filter((attempt) => !hasTimedOut(attempt))
  const [quiet, over] = [new AbortController(), new AbortController()]
  const random = createRandom(seed)
  const signals = { quiet: quiet.signal, over: over.signal }
  const run: Run = { client, history, random, violations: [], ...signals }
  const receiver = await startChaosReceiver(history, random)
  try {
    await createWebhooks(run, receiver)
    await begun?.()
    let last = 0
    const publishing = tenants.map((tenant) => publish(run, tenant, () => ++last))
    const reading = tenants.map((tenant) => follow(run, tenant))
    await trouble(random, history)
    quiet.abort()
    await Promise.all(publishing)
    over.abort()
    receiver.heal()
    await Promise.all(reading)
    // the last wait, because the checks only find the attempts that `isDelivered` has told apart
    await until(history, () => isDelivered({ ...history, attempts: inTime() }))
    // what is for all says whose it is, so that the same event has another body there
    const violations = ['of all', 'of'].flatMap((name) =>
      checkHistory({
        ...history,
        webhooks: named(history.webhooks, name),
        attempts: named(inTime(), name),
      }),
    )
    return { ...run, violations }
  } finally {
    for (const one of [quiet, over]) one.abort()
    await receiver.close()
  }
}

const named = <Item extends { webhook: string }>(items: Item[], name: string): Item[] =>
  items.filter(({ webhook }) => webhook.startsWith('of all') === (name === 'of all'))

/** One for each tenant, and one for all of them, which counts as one for each, too. */
async function createWebhooks({ client, history }: Run, receiver: ChaosReceiver): Promise<void> {
  const make = async (name: string, tenant: string | null): Promise<void> => {
    const profile: WebhookProfile = { ...patient, name, act }
    const input = {
      stream,
      url: receiver.urlOf(profile),
      from: 'start',
      maxAttempts: patient.maxAttempts,
      timeoutMs: patient.timeoutMs,
      jitterPercent: 0,
    } as const
    const created = await client.webhooks.create(
      orAllTenants({ ...input, tenant, scheduleMs: [0, 50, 100, 500] }),
    )
    receiver.expect(profile, created.secret)
    for (const stream of tenant === null ? tenants : [tenant])
      history.webhooks.push({ webhook: `${name} ${stream}`, stream, ...patient, answersInTime: true })
  }
  for (const tenant of tenants) await make(`of ${tenant}`, tenant)
  await make('of all', null)
}

async function publish({ client, history, random, quiet }: Run, tenant: string, next: () => number) {
  while (!quiet.aborted) {
    const batch = Array.from({ length: random.whole(1, 3) }, () => ({
      number: next(),
      key: random.pick([`a of ${tenant}`, `b of ${tenant}`, 'shared', null]),
    }))
    const events = batch.map(({ number, key }) => ({
      type: 'made',
      key,
      tenant,
      data: { number, key, tenant },
    }))
    const idempotencyKey = String(batch[0]!.number)
    const { offsets } = await persist(() => client.stream(stream).publishMany(events, { idempotencyKey }))
    for (const [index, { number, key }] of batch.entries())
      history.published.push({ event: number, stream: tenant, key, offset: offsets[index]! })
    await delay(random.whole(5, 40))
  }
}

/** Reads on from what it read last, wherever the tenant lives meanwhile. */
async function follow({ client, history, over }: Run, tenant: string): Promise<void> {
  const reader: History['readers'][number] = { reader: `reader of ${tenant}`, stream: tenant, seen: [] }
  history.readers.push(reader)
  for (let after = 0; !over.aborted || reader.seen.length < eventsOf(history, tenant);) {
    const page = await persist(() => client.stream(stream).read({ after, tenant, limit: 50 }))
    for (const { offset, data } of page.events)
      reader.seen.push({ event: (data as { number: number }).number, offset })
    after = page.next
    if (page.events.length === 0) await delay(10)
  }
}

async function persist<Result>(call: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!isMillraceError(error) || !error.retryable) throw error
      await delay(20)
    }
  }
}

const eventsOf = ({ published }: History, tenant: string): number =>
  published.filter((event) => event.stream === tenant).length

/** What the webhook for all got is told apart by tenant. */
function isDelivered(history: History): boolean {
  const tenantOf = new Map(history.published.map(({ event, stream }) => [event, stream]))
  for (const attempt of history.attempts)
    if (!history.webhooks.some(({ webhook }) => webhook === attempt.webhook))
      attempt.webhook = `${attempt.webhook} ${tenantOf.get(attempt.event)}`
  return history.webhooks.every(({ webhook, stream }) => {
    const delivered = new Set(
      history.attempts.filter((one) => one.webhook === webhook && one.ok).map(({ event }) => event),
    )
    return delivered.size >= eventsOf(history, stream)
  })
}

/** Gives up 100 seconds after the last attempt. A long load on a busy machine leaves a backlog of minutes. */
async function until({ attempts }: History, isDone: () => boolean): Promise<void> {
  let [seen, deadline] = [-1, Infinity]
  while (!isDone() && performance.now() < deadline) {
    if (attempts.length > seen) [seen, deadline] = [attempts.length, performance.now() + 100_000]
    await delay(100)
  }
}
