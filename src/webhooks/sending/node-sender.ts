import { lru } from 'tiny-lru'
import { createLinkedList } from './linked-list.ts'
import { createConnections } from './connections/node-connections.ts'
import { createDeadlines } from './connections/node-deadlines.ts'
import { Exchange, type Destination, type Exchanges } from './connections/node-exchange.ts'
import type { ResolveName } from './connections/node-resolve.ts'
import { createGuardedConnector } from './targets/node-target-guard.ts'
import { forbiddenTarget } from './send-request.ts'
import { toSendFailure } from './send-error.ts'
import type { Sender } from './sender.ts'
import { checkTargetUrl, type TargetPolicy } from './targets/target-url.ts'
import { ofCreateNodeSender } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'

export interface NodeSenderOptions {
  policy: TargetPolicy
  /** Resolves names; see node-target-guard.ts for the default. */
  resolve?: ResolveName
  /** A clock that never goes back, in milliseconds. Defaults to `performance.now`. */
  monotonicMs?: () => number
  /** How many hosts wait for their turn to get a request. Default: none. */
  waitingHosts?: () => number
}

/** The longest time-out a webhook can have: the attempt's own deadline decides. */
const connectTimeoutMs = 30_000

/** Receivers commonly close idle connections after 5 s; a POST on a closing one has to be sent again. */
const keepAliveMs = 4_000

/**
 * A TLS connection takes about 150 KB. But if hosts take turns, each has to keep its own, or every request would need a
 * handshake.
 */
function maxIdle({ waitingHosts }: NodeSenderOptions): number {
  return Math.max(256, (waitingHosts?.() ?? 0) + 64)
}

/**
 * The sender for Node. It uses undici on its own connections, each checked by the target guard. It
 * follows no redirects and ignores proxy settings in the environment.
 *
 * Connections are reused. An idle one stays open for 4 seconds, or a little less than the endpoint's `Keep-Alive`
 * header allows. Up to 256 idle HTTP/1.1 connections are kept, and more while hundreds of hosts wait for their turn.
 * A busy connection is replaced after five minutes, or after ten seconds if a response is no 2xx, so that requests follow
 * a change in DNS. One whose response has a flaw is never reused.
 * TLS sessions are resumed, also by later drains in the same process, except on Bun. After ten minutes, a new
 * connection checks the certificate again.
 *
 * In two cases, a request to a webhook or a queue's target is sent again at once, within the same attempt and timeout:
 * - once, on a new connection, if a reused one fails before a status has come;
 * - up to twice, if an HTTP/2 endpoint says that it hasn't processed the request (`GOAWAY`, `REFUSED_STREAM`).
 *
 * If a new connection breaks before the status, the attempt fails. Once a status has come, it is the result, unless the request `needsEnd`.
 */
export function createNodeSender(options: NodeSenderOptions): Sender {
  assertArguments(ofCreateNodeSender, [options])
  const nowMs = options.monotonicMs ?? (() => performance.now())
  const shared: Exchanges = {
    connections: createConnections(
      {
        connect: createGuardedConnector({ ...options, connectTimeoutMs }),
        keepAliveTimeout: keepAliveMs,
        headersTimeout: 0,
        bodyTimeout: 0,
      },
      () => maxIdle(options),
    ),
    underWay: createLinkedList(),
    deadlines: createDeadlines(nowMs),
    nowMs,
  }
  const checkTarget = createTargetCheck(options.policy)
  let closed = false
  return {
    // not async: that would add a promise to the exchange's own
    send(request) {
      const target = checkTarget(request.url)
      if ('reason' in target) return Promise.resolve(forbiddenTarget(target.reason))
      if (closed) return Promise.resolve(toSendFailure(null, 'aborted', request.timeoutMs, 0))
      return new Exchange(request, shared).start(target)
    },
    async close() {
      closed = true
      shared.underWay.forEach((exchange) => exchange.abort())
      await shared.connections.destroy()
    },
  }
}

/** How many URLs are kept parsed. The check is by spelling, so its result stays valid. */
const keptChecks = 4_096

function createTargetCheck(policy: TargetPolicy): (url: string) => Destination | { reason: string } {
  const known = lru<Destination | { reason: string }>(keptChecks)
  return (given) => {
    let target = known.get(given)
    if (target === undefined) {
      const check = checkTargetUrl(given, policy)
      target = check.ok
        ? { origin: check.url.origin, path: check.url.pathname + check.url.search }
        : { reason: check.reason }
      known.set(given, target)
    }
    return target
  }
}
