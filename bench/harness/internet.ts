import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { publishEvents } from '../../src/events/streams/publish-events.ts'
import { createAuthority } from './authority.ts'
import { addWebhooks, customer } from './deliveries.ts'
import type { Base } from './lab.ts'

/** Customers' endpoints: HTTPS origins, each on a loopback address of its own. Linux only. */
export interface Internet {
  /** The first one belongs to customer 1. */
  urls: string[]
  /** What a process needs to trust their certificates. */
  env: Record<string, string>
  /** When healthy endpoints received the events, by their number `n`, and by `performance.now()`. */
  arrivals: Map<number, number>
  counts: { requests: number; handshakes: number }
  /** Resolves once healthy endpoints have received so many different events. */
  arrived(count: number): Promise<void>
  /** Closes all connections, and forgets what has arrived. */
  reset(): void
  close(): void
}

const answerMs = 200
/** Creating a certificate takes 10 ms. */
const originsPerCertificate = 20
const patienceMs = 300_000

/** Of 100 endpoints, five answer 500 and one never answers. @param index in `urls` */
function healthOf(index: number): 'healthy' | 'fails' | 'hangs' {
  if (index % 100 === 49) return 'hangs'
  return index % 20 === 13 ? 'fails' : 'healthy'
}

export async function startInternet(origins: number): Promise<Internet> {
  const authority = createAuthority()
  const addresses = Array.from({ length: origins }, (_, n) => `127.1.${Math.floor(n / 250)}.${(n % 250) + 1}`)
  const seen = { arrivals: new Map<number, number>(), counts: { requests: 0, handshakes: 0 } }
  const sockets = new Set<Socket>()
  const listeners: Server[] = []
  for (let from = 0; from < origins; from += originsPerCertificate) {
    const group = addresses.slice(from, from + originsPerCertificate)
    // like nginx, they keep idle connections open for longer than a round, and don't announce it
    const server = createHttpsServer({ ...authority.issue(group), keepAliveTimeout: 0 }, answering(seen))
    const accept = (socket: Socket): void => {
      seen.counts.handshakes++
      sockets.add(socket.once('close', () => sockets.delete(socket)))
      server.emit('connection', socket)
    }
    listeners.push(...group.map((address) => createServer({ noDelay: true }, accept).listen(0, address)))
  }
  await Promise.all(listeners.map((listener) => once(listener, 'listening')))
  function reset(): void {
    for (const socket of sockets) socket.destroy()
    seen.arrivals.clear()
    Object.assign(seen.counts, { requests: 0, handshakes: 0 })
  }
  return {
    ...seen,
    urls: listeners.map(
      (one, n) => `https://${addresses[n]}:${(one.address() as AddressInfo).port}/${healthOf(n)}`,
    ),
    env: { NODE_EXTRA_CA_CERTS: authority.rootPath },
    async arrived(count) {
      for (const endAt = performance.now() + patienceMs; seen.arrivals.size < count; await delay(10))
        if (performance.now() > endAt)
          throw new Error(`only ${seen.arrivals.size} of ${count} events arrived`)
    },
    reset,
    close() {
      reset()
      for (const listener of listeners) listener.close()
      authority.remove()
    },
  }
}

function answering({ arrivals, counts }: Pick<Internet, 'arrivals' | 'counts'>) {
  return (request: IncomingMessage, response: ServerResponse): void => {
    counts.requests++
    request.once('data', (start: Buffer) => {
      if (request.url === '/hangs') return
      if (request.url === '/fails') response.statusCode = 500
      else arrivals.set(Number(/"n":(\d+)/.exec(start.toString('latin1', 0, 400))?.[1]), performance.now())
      setTimeout(() => response.end(), answerMs)
    })
  }
}

/** Gives each origin a customer with a webhook. */
export async function addCustomers(base: Base, stream: string, { urls }: Internet): Promise<void> {
  await addWebhooks(base, stream, urls[0]!, urls.length, true)
  await base.pool.query(
    `update millrace.webhooks w set url = given.url
       from unnest($1::text[], $2::text[]) given (tenant, url)
       where w.tenant = given.tenant and w.stream_id = (select id from millrace.streams where name = $3)`,
    [urls.map((_, index) => customer(index + 1)), urls, stream],
  )
}

const filler = Buffer.from(crypto.getRandomValues(new Uint8Array(1_500))).toString('base64')

/** The data of event `n`: 2 KB that Postgres can't compress. */
export const twoKilobytes = (n: number): string => `{"n":${n},"note":"${filler}"}`

/**
 * Publishes events of 2 KB for the customers in turn. Each has a key of its own, so none waits for another.
 */
export async function publishBacklog(
  { db }: Base,
  stream: string,
  count: number,
  customers: number,
): Promise<void> {
  const events = Array.from({ length: count }, (_, n) => ({
    type: 'bench.event',
    key: `k${n}`,
    tenant: customer((n % customers) + 1),
    dataText: twoKilobytes(n),
  }))
  for (let n = 0; n < count; n += 500) await publishEvents(db, stream, events.slice(n, n + 500))
}

/** How many events of such a backlog are for healthy endpoints. */
export function healthyOf(count: number, customers: number): number {
  return Array.from({ length: count }).filter((_, n) => healthOf(n % customers) === 'healthy').length
}
