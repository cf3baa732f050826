import { randomUUID } from 'node:crypto'
import { Hono } from 'hono'
import { healthRoutes } from '../../base/api/routes/health.ts'
import { metricsRoutes } from '../../base/api/routes/metrics.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { addDoorbell } from '../host/api.ts'
import type { Resources } from '../host/resources.ts'
import { createGate } from '../../server/http/auth.ts'
import { healthHandlers } from '../../server/http/handlers/health.ts'
import { metricsHandlers } from '../../server/http/handlers/metrics.ts'
import { asMillraceError, logFailure, problemResponse } from '../../server/http/problem.ts'
import { resource } from '../../server/http/resource.ts'
import type { ProcessApp } from './api-app.ts'
import type { RunningProcess } from './process.ts'
import { readiness } from './readiness.ts'

/**
 * The HTTP app of a forwarder: `/healthz` and `/readyz` for everyone; `/metrics` for the root key, if it is set,
 * and for API keys with the scope `read`; `/doorbell` for requests that are signed with the doorbell's secret, if
 * it is set.
 */
export function createForwarderApp(resources: Resources, running: RunningProcess): ProcessApp {
  const { db, settings, ports } = resources
  const app = new Hono({ strict: false })
  app.onError((error, c) => {
    const known = asMillraceError(error)
    if (known.status >= 500) logFailure(ports.log, c.req.raw, known)
    return problemResponse(known)
  })
  app.notFound(() => problemResponse(new MillraceError('NOT_FOUND', 'there is nothing at this address')))
  resource(app, healthRoutes, healthHandlers({ ports, ready: () => readiness(db, running.notifier) }))
  // without a root key, only API keys get in
  const gate = createGate({ db, rootKey: settings.rootKey ?? randomUUID(), ports })
  resource(app, metricsRoutes, metricsHandlers({ metrics: running.api?.metrics }), { db, ports, gate })
  if (settings.doorbell.secret !== null) addDoorbell(app, resources, running)
  return { app, close() {} }
}
