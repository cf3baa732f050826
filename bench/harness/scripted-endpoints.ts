import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/**
 * Decides how a customer answers the request that has just come, for the event with the number `n` in its data. A plain 429 has
 * `Retry-After: 1`, and any plain status takes 50 to 200 ms.
 */
export type Answer = (
  n: number,
) => number | 'never' | { status: number; retryAfter?: number; afterMs: number }

/** Customers' endpoints on one origin without TLS, which answer in 50 to 200 ms. */
export interface ScriptedEndpoints {
  /** Returns its URL. */
  add(tenant: string, answer: Answer): string
  /** When the first accepted request of each event came, by the number `n` in its data, and by `performance.now()`. */
  arrivals: Map<number, number>
  /** How many accepted requests were for an event that had already arrived. */
  repeats(): number
  close(): void
}

export async function startScriptedEndpoints(): Promise<ScriptedEndpoints> {
  const answers = new Map<string, Answer>()
  const arrivals = new Map<number, number>()
  let accepted = 0
  const server = createServer({ keepAliveTimeout: 60_000 }, async (request, response) => {
    // a killed forwarder may leave half a request
    const body = await text(request).catch(() => null)
    if (body === null) return
    const { n } = (JSON.parse(body) as { data: { n: number } }).data
    const answer = answers.get(request.url!)!(n)
    if (answer === 'never') return
    const usual = { retryAfter: answer === 429 ? 1 : undefined, afterMs: 50 + Math.random() * 150 }
    const { status, retryAfter, afterMs } = typeof answer === 'number' ? { status: answer, ...usual } : answer
    if (status === 200) {
      accepted++
      if (!arrivals.has(n)) arrivals.set(n, performance.now())
    }
    if (retryAfter !== undefined) response.setHeader('retry-after', retryAfter)
    setTimeout(() => response.writeHead(status).end(), afterMs)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    add(tenant, answer) {
      answers.set(`/${tenant}`, answer)
      return `http://127.0.0.1:${(server.address() as AddressInfo).port}/${tenant}`
    },
    arrivals,
    repeats: () => accepted - arrivals.size,
    close: () => void server.close(),
  }
}
