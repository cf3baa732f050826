// The entry point of `millrace/edge` in workerd, where each invocation needs connections of its own.
import { createWorkerdPostgresDb } from '../../postgres/db/drivers/workerd-postgres.ts'
import { deliverTo, type Work } from '../host/dispatcher.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions } from './create-edge.ts'
import { inDrain, inRequest } from './workerd-scope.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** Millrace for Cloudflare Workers. */
export function createEdge(ports: Ports, options: EdgeOptions = {}): EdgeApp {
  const edge = createEdgeApp(ports, options, createWorkerdPostgresDb)
  const wake = (env: Environment, work: Work): Promise<void> =>
    inDrain(async () => edge.deliver(env, () => {})(work))
  return {
    ...edge,
    fetch: (request, env, invocation) => inRequest(invocation, (scoped) => edge.fetch(request, env, scoped)),
    deliver: (env, waitUntil) =>
      deliverTo({ wake: (work) => wake(env, work), isNeeded: () => true }, waitUntil),
    drainAll: (...given) => inDrain(() => edge.drainAll(...given)),
    drainWakes: (...given) => inDrain(() => edge.drainWakes(...given)),
  }
}
