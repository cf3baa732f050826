import type { WebhookInput } from '../../../../src/base/api/webhook.ts'
import { DrivenPlatform, type PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { declareShop, napMs, type Effect, type Order } from './shop.ts'
import type { WatchedDatabase } from './watched-database.ts'

type Customer = 'witness' | 'troubled'

interface Published {
  customer: Customer
  n: number
  key: string
  at: number
  /** Missing until the publish has succeeded. */
  offset?: number
}

/** The troubled customer's webhooks try again after this time. */
export const retryMs = 1_000
const maxDelayMs = 2_000
/** The witness's readers, and how long after the publish each is due. */
const dueAfterMs = {
  'witness-webhook': 0,
  'witness-first-step': 0,
  'witness-second-step': napMs,
  'witness-job': napMs,
}

/** A witness and a troubled customer on one stream, and what has happened to their events. */
export class Scene {
  readonly platform: DrivenPlatform
  readonly database: WatchedDatabase
  /** The body with which the troubled customer's endpoints refuse an event. */
  errorPage = 'Try again later.'
  readonly #published: Published[] = []
  readonly #effects: Effect[] = []
  readonly #troubledReaders = new Map([
    ['troubled-job', 0],
    ['troubled-consumer', 0],
  ])

  constructor(database: WatchedDatabase, way: PlatformOptions) {
    const note = (reader: string, n: number): void =>
      void this.#effects.push({ reader, n, at: this.platform.now })
    this.database = database
    this.platform = new DrivenPlatform(database, { ...way, app: declareShop(note) })
    this.platform.endpoints.answer = ({ to, data }, attempt) => {
      const isRefused = to.startsWith('dying') || (to.startsWith('failing') && attempt === 1)
      if (!isRefused || to.startsWith('dying')) note(to, (data as unknown as Order).n)
      return { afterMs: 50, ...(isRefused && { status: 500, body: this.errorPage }) }
    }
  }

  /** Creates the webhooks, and rows that a clean-up has to delete. */
  async open(): Promise<void> {
    const { platform } = this
    await platform.advance(1_000)
    await platform.quietStore.tenants.put('troubled', {})
    await this.addWebhook('succeeding', { logAnswers: true })
    await this.addWebhook('failing')
    await this.addWebhook('dying', { maxAttempts: 2 })
    await platform.webhook('witness-webhook', { tenant: 'witness' })
    this.publish('witness')
    this.publish('troubled')
    await platform.advance(3_000)
    await platform.sql(`
      update millrace.events set published_at = published_at - interval '744 hours';
      insert into millrace.horizon_marks (stream_id, at, horizon)
        select stream_id, now() - interval '744 hours', max("offset") from millrace.events group by stream_id on conflict do nothing;
      update millrace.publish_keys set expires_at = now();
      update millrace.attempts set at = at - interval '744 hours';
      update millrace.delivery_receipts set at = at - interval '744 hours';
      update millrace.deliveries
        set created_at = created_at - interval '744 hours', updated_at = updated_at - interval '744 hours'`)
  }

  /** A webhook of the troubled customer. If its name starts with `failing`, each first attempt fails, and with `dying` all do. */
  async addWebhook(name: string, input: Partial<WebhookInput> = {}): Promise<void> {
    this.#troubledReaders.set(name, this.#published.length)
    const settings = { scheduleMs: [0, retryMs], disableAfterMs: null, ...input }
    await this.platform.webhook(name, { tenant: 'troubled', from: 'now', ...settings })
  }

  /** Doesn't wait, because the trouble may hold up or refuse the publish. */
  publish(customer: Customer, x?: string): void {
    const n = this.#published.filter((event) => event.customer === customer).length
    const event: Published = { customer, n, key: `${customer}-${n % 3}`, at: this.platform.now }
    this.#published.push(event)
    const input = { type: customer, tenant: customer, key: event.key, data: { n, x } }
    this.platform.store
      .stream('orders')
      .publish(input, { idempotencyKey: `${customer}-${n}` })
      .then(
        ({ offset }) => (event.offset = offset),
        () => {},
      )
  }

  /** The statements that Postgres has refused, and the warnings in the log. */
  symptoms(): string[] {
    const warnings = this.platform.logs
      .filter(({ level }) => level !== 'info')
      .map(({ message }) => message.slice(0, 100))
    const refusals = [...this.database.refusals].map(([what, count]) => `${count} x ${what}`)
    return [...refusals, ...new Set(warnings)]
  }

  /** What the witness has got twice, late, or not at all. */
  harmToWitness(): string[] {
    const events = this.#published.filter(({ customer }) => customer === 'witness')
    return Object.entries(dueAfterMs).flatMap(([reader, afterMs]) =>
      events.flatMap(({ n, at }) => {
        const effects = this.#effects.filter((effect) => effect.reader === reader && effect.n === n)
        if (effects.length !== 1) return `${reader} got event ${n} ${effects.length} times`
        const delayMs = effects[0]!.at - at - afterMs
        return delayMs > maxDelayMs ? `${reader} got event ${n} ${delayMs} ms late` : []
      }),
    )
  }

  /** The troubled customer's readers that lack an event, or first got one before an earlier event of its key. */
  harmToTroubled(): string[] {
    const effectsBy = new Map<string, number[]>()
    for (const { reader, n } of this.#effects) effectsBy.set(reader, [...(effectsBy.get(reader) ?? []), n])
    return [...this.#troubledReaders].flatMap(([reader, from]) => {
      const got = effectsBy.get(reader) ?? []
      const events = this.#published
        .slice(from)
        .filter(({ customer, offset }) => customer === 'troubled' && offset !== undefined)
      return events.flatMap(({ n, key, offset }) => {
        if (!got.includes(n)) return `${reader} lacks event ${n}`
        const overtaken = events.find(
          (other) => other.key === key && other.offset! < offset! && got.indexOf(other.n) > got.indexOf(n),
        )
        return overtaken === undefined ? [] : `${reader} got event ${n} before ${overtaken.n}`
      })
    })
  }
}
