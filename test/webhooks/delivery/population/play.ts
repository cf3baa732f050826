import type { Arrival } from '../../../runtime/edge/support/driven-endpoints.ts'
import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import { tickMs, type Endpoint } from './generate.ts'
import { acceptableOf, type Exchange, type History } from './history.ts'
import { hour, luckOf, second, type Response } from './troubles.ts'

/** The default of `timeoutMs`. */
export const timeoutMs = 15 * second

/** Whether all acceptable events must arrive: the settings are the defaults, and no request fails by chance. */
export function mustGetAll({ settings, troubles }: Endpoint): boolean {
  return Object.keys(settings).length === 0 && !troubles.some(({ isByChance }) => isByChance)
}

/** One webhook's endpoint during a play. */
class Receiver implements History {
  readonly endpoint: Endpoint
  readonly webhookId: string
  /** When its traffic begins, by the driven clock. */
  readonly startAt: number
  readonly exchanges: Exchange[] = []
  readonly dead = new Set<number>()
  endedAt = Infinity
  pausing: Promise<unknown> = Promise.resolve()
  readonly #awaited: Set<number>
  #busyUntil: number[] = []

  constructor(endpoint: Endpoint, webhookId: string, startAt: number) {
    this.endpoint = endpoint
    this.webhookId = webhookId
    this.startAt = startAt
    this.#awaited = new Set(acceptableOf(endpoint))
  }

  /** Whether each acceptable event has arrived or died, or has been waited for long enough. */
  isOver(now: number): boolean {
    const extraMs = now - this.startAt - this.endpoint.leastMs
    if (extraMs > (mustGetAll(this.endpoint) ? 24 * hour : hour)) return true
    return extraMs >= 0 && [...this.#awaited].every((event) => this.dead.has(event))
  }

  respond({ begun, data: event }: Arrival, count: number): Response {
    const at = begun - this.startAt
    this.#busyUntil = this.#busyUntil.filter((end) => end > at)
    const request = { at, event, count, open: this.#busyUntil.length }
    const { troubles, answerMs, name, events } = this.endpoint
    const failure =
      troubles.reduce<Response | undefined>((found, one) => found ?? one.respond(request), undefined) ??
      events[event]!.response
    const afterMs = failure?.afterMs ?? Math.round(answerMs * (0.8 + 0.4 * luckOf(name, event, count)))
    const response = { ...failure, afterMs }
    const ended = at + Math.min(afterMs, timeoutMs)
    if (response.status === undefined) this.#awaited.delete(event)
    if (response.status === undefined || response.isHandled) this.#busyUntil.push(ended)
    if (at < this.endedAt) this.exchanges.push({ event, count, begun: at, ended, response })
    return response
  }
}

/** Gives each endpoint a tenant and a webhook, and plays their traffic at the same time. */
export async function play(platform: DrivenPlatform, endpoints: Endpoint[]): Promise<History[]> {
  const receivers: Receiver[] = []
  const start = platform.now + second
  for (const [n, endpoint] of endpoints.entries()) {
    const { name, keys, settings } = endpoint
    const ordering = keys === 'stream order' ? 'stream' : 'key'
    const { id } = await platform.webhook(`e${name}`, {
      tenant: `t${name}`,
      ordering,
      jitterPercent: 20,
      ...settings,
    })
    // not all bursts at once, or they would wait for the worker's limit on requests
    receivers.push(new Receiver(endpoint, id, start + n * tickMs))
  }
  connect(platform, receivers)
  let checkAt = start
  const check = async (): Promise<void> => {
    await endDecided(platform, receivers)
    checkAt = platform.now + Math.max(15 * second, Math.round((platform.now - start) / 10))
  }
  for (const [at, events] of ticksOf(receivers)) {
    await platform.advance(at - platform.now)
    await platform.publish(events)
    if (at >= checkAt) await check()
  }
  while (receivers.some(({ endedAt }) => endedAt === Infinity)) {
    await platform.advance(Math.max(0, checkAt - platform.now))
    await check()
  }
  await platform.time.finish(Promise.all(receivers.map(({ pausing }) => pausing)))
  return receivers
}

/** Lets the receivers answer the platform's requests. */
function connect(platform: DrivenPlatform, receivers: Receiver[]): void {
  const { endpoints, time } = platform
  const named = new Map(receivers.map((receiver) => [`e${receiver.endpoint.name}`, receiver]))
  let latest: Response
  endpoints.answer = (arrival, count) => {
    latest = named.get(arrival.to)!.respond(arrival, count)
    // an event's jitter is the same in each release: this timer rings just before the response arrives
    const fixJitter = (): unknown =>
      Object.assign(platform, { random: () => luckOf(arrival.to, arrival.data, count) })
    time.clock.setTimeout(fixJitter, Math.min(latest.afterMs!, timeoutMs - 1))
    return latest
  }
  // the platform can only reset a connection. Refusing one here also works on the platform of an earlier release
  const fetch = endpoints.fetch.bind(endpoints)
  endpoints.fetch = (...request) => {
    const answered = fetch(...request)
    if (!latest.isUnreached) return answered
    return answered.catch(() => Promise.reject(Object.assign(new Error('refused'), { code: 'ECONNREFUSED' })))
  }
}

/** Pauses the webhooks whose play is over, because their hopeless events would be retried for as long as the others play. */
async function endDecided(platform: DrivenPlatform, receivers: Receiver[]): Promise<void> {
  const playing = receivers.filter(({ endedAt }) => endedAt === Infinity)
  const dead = await platform.sql<{ id: string; event: number }>(
    `select d.webhook_id as id, e.data::text::int as event
     from millrace.deliveries d
     join millrace.webhooks w on w.id = d.webhook_id
     join millrace.events e on e.stream_id = w.stream_id and e."offset" = d."offset"
     where d.state = 'dead' and d.webhook_id = any($1)`,
    [playing.map(({ webhookId }) => webhookId)],
  )
  for (const receiver of playing) {
    for (const { id, event } of dead) if (id === receiver.webhookId) receiver.dead.add(event)
    if (!receiver.isOver(platform.now)) continue
    receiver.endedAt = platform.now - receiver.startAt
    // a pause waits for open requests, so awaiting it here would stop the time that they need
    receiver.pausing = platform.quietStore.webhooks.pause(receiver.webhookId)
  }
}

type Published = Parameters<DrivenPlatform['publish']>[0][number]

function ticksOf(receivers: Receiver[]): [number, Published[]][] {
  const ticks = new Map<number, Published[]>()
  for (const { endpoint, startAt } of receivers)
    for (const [data, { at, key }] of endpoint.events.entries()) {
      if (!ticks.has(startAt + at)) ticks.set(startAt + at, [])
      ticks.get(startAt + at)!.push({ data, key, tenant: `t${endpoint.name}` })
    }
  // one call takes at most 1,000 events
  return [...ticks]
    .toSorted(([a], [b]) => a - b)
    .flatMap(([at, events]) =>
      Array.from({ length: Math.ceil(events.length / 1_000) }, (_, n): [number, Published[]] => [
        at,
        events.slice(n * 1_000, (n + 1) * 1_000),
      ]),
    )
}
