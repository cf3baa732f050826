import type { Context, Hono } from 'hono'
import { doorbellRoutes } from '../../base/api/routes/doorbell.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { createRingReader } from '../doorbell/answer-ring.ts'
import { ringHeaders } from '../doorbell/ring-signature.ts'
import { createApp } from '../../server/http/app.ts'
import type { AppOptions, NewWork } from '../../server/http/context.ts'
import { executionOf } from '../../server/http/execution-of.ts'
import { resource } from '../../server/http/resource.ts'
import { workRoutes } from '../../server/http/work-routes.ts'
import { versionOf } from '../../work/jobs/deployment.ts'
import { required, type Environment } from '../../admin/settings/settings.ts'
import { createDelivery } from '../../webhooks/engine/attempt/attempt.ts'
import { targetPolicyOf } from '../../webhooks/sending/targets/allowed-targets.ts'
import { createSigner } from '../../webhooks/signing/sign.ts'
import { databaseMetricsText } from './database-metrics.ts'
import { dispatch, type Dispatcher, type Work } from './dispatcher.ts'
import { openForEach, type Resources } from './resources.ts'

/**
 * The HTTP API, with its doorbell. New work and rings go to the dispatcher.
 *
 * @throws INVALID_SETTING without a root key
 */
export async function createApi(
  resources: Resources,
  dispatcher: Dispatcher,
  options: Partial<AppOptions> = {},
): Promise<Hono> {
  const { db, settings, ports, formats } = resources
  const sealer = await resources.sealer()
  const app = createApp({
    ...{ db, ports, sealer, formats, workRoutes },
    rootKey: required(settings.rootKey, 'MILLRACE_ROOT_KEY'),
    targetPolicy: targetPolicyOf(settings),
    allowedOrigins: settings.allowedOrigins,
    publicUrl: settings.publicUrl,
    delivery: createDelivery({
      sender: openForEach(resources.openSender),
      createSigner,
      sealer,
      formats,
      ports,
    }),
    onNewWork: (work) => dispatchNewWork(dispatcher, work),
    // a process that delivers has more
    metrics: () => databaseMetricsText(db),
    ...dispatcher.api,
    ...options,
  })
  addDoorbell(app, resources, dispatcher)
  return app
}

/** Passes on what a request has written. */
function dispatchNewWork(dispatcher: Dispatcher, { streamIds, wakes, context }: NewWork): void {
  dispatchFor(context, dispatcher, { streamIds, isOnlyQueues: wakes === 'queue targets' })
}

/**
 * Answers `POST /doorbell`. A ring is signed with the doorbell's secret, or with the root key: that is how an app starts
 * more invocations of itself, and how a forwarder wakes it for its jobs.
 */
export function addDoorbell(
  app: Hono,
  { settings: { rootKey, doorbell }, ports }: Pick<Resources, 'settings' | 'ports'>,
  dispatcher: Dispatcher,
): void {
  // a process that only rings others refuses what it would send itself, so that no ring goes round in circles
  const secrets = [...new Set([doorbell.secret, rootKey])]
    .filter((secret) => secret !== null)
    .filter((secret) => dispatcher.isRemote !== true || secret !== doorbell.secret)
  const read = createRingReader(secrets, ports.clock)
  resource(app, doorbellRoutes, {
    async 'POST /doorbell'(c, query) {
      const ring = await read(c.req.raw)
      if (ring instanceof Response) return ring
      // the sender would take the other database for awake
      if (query.has('database'))
        throw invalidInput('database', "is not supported: ring that database's own forwarder")
      const mode = dispatcher.mode?.()
      dispatchFor(c.hono, dispatcher, { ...ring, isRing: true })
      const version = versionOf((c.hono.env ?? {}) as Environment)
      if (version !== '') c.header(ringHeaders.deployment, encodeURIComponent(version))
      return c.json({ mode }, 202)
    },
  })
}

function dispatchFor(context: Context, dispatcher: Dispatcher, work: Work): void {
  void dispatch(dispatcher, work, (done) => executionOf(context)?.waitUntil(done))
}
