import type { Clock } from '../../../../src/base/ports/ports.ts'
import { sleep } from '../../../../src/base/ports/sleep.ts'

/** A request to a webhook or to the target of a queue, as its endpoint saw it. */
export interface Arrival {
  /** The first part of the endpoint's host name. */
  to: string
  url: string
  /** The name of the process that sent it. */
  sender: string
  headers: Record<string, string>
  body: string
  /** The data of the event or the message; NaN for a form. */
  data: number
  begun: number
  /** When the endpoint is done with it. It works on if the sender leaves. */
  ended: number
  status: number
  /** When the sender left without the answer; null: it didn't. */
  cutAt: number | null
}

/** What an endpoint does with a request. */
export interface Answer {
  /** 0: it resets the connection. Default: 200. */
  status?: number
  /** Infinity: it hangs. Default: 200. */
  afterMs?: number
  headers?: Record<string, string>
  body?: string
}

/** Stands in for the internet: nothing is resolved, and no connection is made. */
export class DrivenEndpoints {
  readonly arrivals: Arrival[] = []
  /** @param attempt how often this endpoint has seen this `webhook-id`, from 1 */
  answer: (arrival: Arrival, attempt: number) => Answer = () => ({})
  readonly #attempts = new Map<string, number>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  at(name: string): Arrival[] {
    return this.arrivals.filter(({ to }) => to === name)
  }

  async fetch(sender: string, url: string, init: RequestInit): Promise<Response> {
    const body = Buffer.from(init.body as string).toString()
    const arrival: Arrival = {
      ...{
        to: new URL(url).hostname.split('.')[0]!,
        url,
        sender,
        // as a server reads them, whatever their spelling
        headers: Object.fromEntries(
          Object.entries(init.headers!).map(([name, value]) => [name.toLowerCase(), value]),
        ),
      },
      ...{ body, data: /^\w+=/.test(body) ? NaN : (JSON.parse(body) as { data: number }).data },
      ...{ begun: this.#clock.now(), ended: Infinity, status: 0, cutAt: null },
    }
    const id = `${arrival.to} ${arrival.headers['webhook-id']}`
    this.#attempts.set(id, (this.#attempts.get(id) ?? 0) + 1)
    const {
      status = 200,
      afterMs = 200,
      headers = {},
      body: text,
    } = this.answer(arrival, this.#attempts.get(id)!)
    this.arrivals.push(Object.assign(arrival, { status, ended: arrival.begun + afterMs }))
    await sleep(this.#clock, afterMs, init.signal!)
    if (init.signal!.aborted) arrival.cutAt = this.#clock.now()
    if (init.signal!.aborted || status === 0) throw Object.assign(new Error('reset'), { code: 'ECONNRESET' })
    return new Response(text, { status, headers })
  }
}

export function urlOf(name: string): string {
  return `https://${name}.example/`
}

/** The highest number of spans that overlap. */
export function mostAtOnce(spans: readonly { begun: number; ended: number }[]): number {
  const openAt = (at: number): number => spans.filter(({ begun, ended }) => begun <= at && at < ended).length
  return Math.max(0, ...spans.map(({ begun }) => openAt(begun)))
}
