import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/** Decides how a customer answers the request that has just come. A 429 has `Retry-After: 1`. */
export type Answer = () => number | 'never'

/** Customers' endpoints on one origin without TLS, which answer in 50 to 200 ms. */
export interface ScriptedEndpoints {
  /** Returns its URL. */
  add(tenant: string, answer: Answer): string
  /** When the first accepted request of each event came, by the number `n` in its data, and by `performance.now()`. */
  arrivals: Map<number, number>
  close(): void
}

export async function startScriptedEndpoints(): Promise<ScriptedEndpoints> {
  const answers = new Map<string, Answer>()
  const arrivals = new Map<number, number>()
  const server = createServer({ keepAliveTimeout: 60_000 }, async (request, response) => {
    // a killed forwarder may leave half a request
    const body = await text(request).catch(() => null)
    if (body === null) return
    const { n } = (JSON.parse(body) as { data: { n: number } }).data
    const answer = answers.get(request.url!)!()
    if (answer === 'never') return
    if (answer === 200 && !arrivals.has(n)) arrivals.set(n, performance.now())
    if (answer === 429) response.setHeader('retry-after', 1)
    setTimeout(() => response.writeHead(answer).end(), 50 + Math.random() * 150)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    add(tenant, answer) {
      answers.set(`/${tenant}`, answer)
      return `http://127.0.0.1:${(server.address() as AddressInfo).port}/${tenant}`
    },
    arrivals,
    close: () => void server.close(),
  }
}
