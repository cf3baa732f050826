// The entry point of `millrace/edge` in workerd, where each invocation needs connections of its own.
import { openInvocationScope } from '../db/drivers/invocation-scope.ts'
import { createWorkerdPostgresDb } from '../db/drivers/workerd-postgres.ts'
import { endsWithin } from '../ports/deadline.ts'
import { systemClock } from '../ports/system-ports.ts'
import type { GivenPorts } from '../ports/given-ports.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions, Invocation } from './create-edge.ts'
import { deliverWithin } from './deliver-within.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** A drain doesn't wait for a statement that it has given up on. The runtime closes what is left. */
const closingMs = 100

/** Millrace for Cloudflare Workers. */
export function createEdge(ports: GivenPorts, options: EdgeOptions = {}): EdgeApp {
  const edge = createEdgeApp(ports, options, createWorkerdPostgresDb)
  return {
    ...edge,
    fetch: (request, env, invocation) => inRequest(invocation, (scoped) => edge.fetch(request, env, scoped)),
    deliver: (env, waitUntil) =>
      deliverWithin(waitUntil, (written) =>
        inDrain(() => new Promise((resolve) => edge.deliver(env, resolve)(written))),
      ),
    drainAll: (...given) => inDrain(() => edge.drainAll(...given)),
    drainWakes: (...given) => inDrain(() => edge.drainWakes(...given)),
  }
}

/** The response doesn't wait for the connections to close, and work after the response still has them. */
function inRequest<T>(invocation: Invocation, work: (scoped: Invocation) => Promise<T>): Promise<T> {
  const scope = openInvocationScope()
  invocation.waitUntil(scope.closed)
  return scope.run(() => work({ waitUntil: (promise) => invocation.waitUntil(scope.run(() => promise)) }))
}

function inDrain<T>(work: () => Promise<T>): Promise<T> {
  const scope = openInvocationScope()
  return scope.run(work).finally(() => endsWithin(systemClock, closingMs, scope.closed))
}
