import { verifyWebhook } from '../../../../src/webhooks/signing/verify.ts'
import { urlOf, type Answer, type Arrival } from '../../../runtime/edge/support/driven-endpoints.ts'
import type { LoadedPlatform } from '../../../runtime/workerd/support/objects-platform.ts'
import type { Random } from '../../../support/random.ts'
import { isThrough } from '../check/check-delivery.ts'
import { deliveriesOf } from '../check/deliveries-of.ts'
import type { History } from '../history.ts'
import { changesOf } from '../load/change-webhook.ts'
import { brokenKey } from '../load/streams.ts'
import { successStatus, webhookProfiles, type Act, type WebhookProfile } from '../load/webhook-profiles.ts'

const answers: Record<Act, Answer> = {
  ok: {},
  slow: { afterMs: 3_000 },
  error: { status: 500 },
  reset: { status: 0 },
  hang: { status: 0, afterMs: Infinity },
}
const keys = ['a', 'b', 'c', null]

/** Customers with a webhook each, and a queue with a target. In the history, each customer has a stream of its name. */
export class Load {
  readonly #platform: LoadedPlatform
  readonly #history: History
  readonly #random: Random
  readonly #customers = new Map<string, { id: string; secret: string; profile: WebhookProfile }>()
  readonly #changes: (() => Promise<void>)[] = []
  readonly #delivered = new Set<number>()
  /** Those that aren't in the history yet. */
  readonly #underWay = new Set<Arrival>()

  constructor(platform: LoadedPlatform, history: History, random: Random) {
    this.#platform = platform
    this.#history = history
    this.#random = random
    platform.endpoints.answer = (arrival) => this.#answer(arrival)
  }

  /** @param stallMs how late an answer may reach its sender, which in driven time it never does */
  async prepare(scheduleMs = [0, 1_000, 5_000, 30_000, 300_000], stallMs = 0): Promise<void> {
    await this.#platform.target('jobs', 5_000 + stallMs)
    for (const [n, profile] of [...webhookProfiles, ...webhookProfiles, ...webhookProfiles].entries()) {
      const { ordering, maxAttempts, timeoutMs, broken, isChanged = false } = profile
      const tenant = `c${n}`
      const { id, secret } = await this.#platform.webhook(tenant, {
        tenant,
        ordering,
        maxAttempts,
        timeoutMs,
        scheduleMs,
      })
      this.#customers.set(tenant, { id, secret, profile })
      this.#history.webhooks.push({
        webhook: tenant,
        stream: tenant,
        ordering,
        maxAttempts,
        broken,
        answersInTime: timeoutMs > stallMs,
        isChanged,
      })
      const webhook = { name: tenant, id, url: urlOf(tenant) }
      if (isChanged)
        this.#changes.push(changesOf(this.#platform.store.webhooks, webhook, this.#history, this.#random))
    }
  }

  /** One write, perhaps a change of a webhook, and a pause. */
  async write(longestPauseMs = 3_000): Promise<void> {
    const random = this.#random
    if (random.chance(0.3)) {
      const sent = { message: this.#history.sent.length, key: random.pick(keys) }
      await this.#platform.store.queue('jobs').send({ data: sent.message, key: sent.key, maxAttempts: 20 })
      this.#history.sent.push(sent)
    } else await this.#publish(random.chance(0.02) ? 40 : random.whole(1, 3))
    if (random.chance(0.5)) await random.pick(this.#changes)()
    await this.#pass(random.whole(0, longestPauseMs))
  }

  /** Waits for what can be delivered, heals the rest, and waits for that. What isn't done in 360 steps, besides backoffs, shows in the history. */
  async finish(stepMs: number): Promise<void> {
    const history = this.#history
    const until = async (isDone: () => Promise<boolean> | boolean): Promise<void> => {
      for (let left = 360; left > 0 && !(await isDone()); left--) await this.#pass(stepMs)
    }
    await until(() => history.webhooks.every((facts) => isThrough(deliveriesOf(history, facts))))
    await this.#pass(3 * stepMs)
    history.healedAt = this.#platform.now
    await until(async () => {
      // kills use up attempts, so a message's backoff can take longer than all steps. Its key waits behind it
      const backingOff = `select from millrace.messages where state = 'delayed' and due_at > now()`
      while ((await this.#platform.sql(backingOff)).length > 0) await this.#pass(stepMs)
      return this.#isDone()
    })
    await this.#pass(0)
    await this.#readDeadLetters()
    await this.#readReceipts()
  }

  /** Lets time pass, and writes down what has happened. */
  async #pass(ms: number): Promise<void> {
    await this.#platform.advance(ms)
    for (const arrival of this.#underWay)
      if ((arrival.cutAt ?? arrival.ended) <= this.#platform.now) await this.#note(arrival)
    const positions = `select tenant as webhook, "offset"::integer from millrace.webhooks`
    this.#history.positions.push(...(await this.#platform.sql<History['positions'][number]>(positions)))
  }

  async #isDone(): Promise<boolean> {
    const { store } = this.#platform
    const { ready, delayed, blocked, leased } = (await store.queue('jobs').stats())!
    const { webhooks } = await store.webhooks.list()
    return (
      ready + delayed + blocked + leased === 0 &&
      webhooks.every((one) => one.lag + one.retrying + one.blocked === 0)
    )
  }

  async #readDeadLetters(): Promise<void> {
    const { store, sql } = this.#platform
    const dead = await sql<History['deadEvents'][number]>(
      `select e.tenant as webhook, e.data::text::integer as event
        from millrace.deliveries d join millrace.events e using ("offset") where d.state = 'dead'`,
    )
    this.#history.deadEvents.push(...dead)
    for (const { data, reason } of await store.queue<number>('jobs').deadLetters())
      this.#history.deadMessages.push({ message: data, reason })
  }

  async #readReceipts(): Promise<void> {
    const seen = await this.#platform.sql<History['deliveriesSeen'][number]>(
      `select d.tenant as webhook, e."offset"::integer, d.state = 'delivered' as "isDelivered", false as "isResent",
          (select coalesce(json_agg(r), '[]') from millrace.event_receipts('orders', e."offset") r
            where r.webhook_id = d.webhook_id) as receipts
        from millrace.events e, millrace.event_deliveries('orders', e."offset") d
        where e.stream_id = (select id from millrace.streams where name = 'orders')`,
    )
    for (const one of seen) this.#history.deliveriesSeen.push(one)
  }

  async #publish(count: number): Promise<void> {
    const { published } = this.#history
    const events = Array.from({ length: count }, (_, n) => {
      const [tenant, { profile }] = this.#random.pick([...this.#customers])
      // retries of events without a key would make up most of the run
      const key = profile.broken === 'all' ? brokenKey : this.#random.pick([...keys, brokenKey])
      return { type: 'made', data: published.length + n, tenant, key }
    })
    const { offsets } = await this.#platform.store.stream('orders').publishMany(events)
    published.push(
      ...events.map(({ data, tenant, key }, n) => ({
        event: data,
        stream: tenant,
        key,
        offset: offsets[n]!,
      })),
    )
  }

  #answer(arrival: Arrival): Answer {
    const { to, data } = arrival
    this.#underWay.add(arrival)
    if (to === 'jobs')
      return answers[this.#random.pick(['ok', 'ok', 'ok', 'ok', 'ok', 'slow', 'error'] as const)]
    const status = successStatus(this.#platform.endpoints.arrivals.length)
    if (this.#history.healedAt < Infinity || this.#delivered.has(data)) return { status }
    const { key } = this.#history.published[data]!
    const act = this.#customers.get(to)!.profile.act(this.#random, { key, number: data })
    if (act === 'ok' || act === 'slow') this.#delivered.add(data)
    return { status, ...answers[act] }
  }

  async #note(arrival: Arrival): Promise<void> {
    const { to, url, data, sender, headers, body, begun, ended, cutAt, status } = arrival
    this.#underWay.delete(arrival)
    const seen = { sender, begun, ok: status >= 200 && status < 300 }
    if (to === 'jobs') return void this.#history.jobs.push({ ...seen, message: data, ended })
    const { now } = this.#platform
    const signed = {
      secret: this.#customers.get(to)!.secret,
      headers,
      body,
      now: this.#platform.time.clock.date(),
    }
    const genuine = await verifyWebhook(signed).then(
      () => true,
      () => false,
    )
    const ageMs = signed.now.getTime() - Number(headers['webhook-timestamp']) * 1000
    this.#history.attempts.push({
      ...{ ...seen, webhook: to, event: data, id: headers['webhook-id']!, body, genuine },
      ...{ signed: now - ageMs, ended: cutAt ?? ended },
      url,
      status,
    })
  }
}
