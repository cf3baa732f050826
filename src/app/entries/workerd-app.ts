// The entry point of `millrace/app` in workerd.
import { env, waitUntil } from 'cloudflare:workers'
import { shareGateway } from '../../postgres/db/drivers/share-gateway.ts'
import { createWorkerdPostgresDb } from '../../postgres/db/drivers/workerd-postgres.ts'
import { inDrain, inRequest } from '../../runtime/edge/workerd-scope.ts'
import { cloudflareEnv } from '../adapters/cloudflare-env.ts'
import { isolate } from '../adapters/cloudflare-isolate.ts'
import { cloudflareStanding } from '../adapters/cloudflare-standing.ts'
import { defineAppOn, type App } from './define-app.ts'
import { parts } from './imported-parts.ts'
import type { AppOptions, Platform } from '../lifecycle/platform.ts'

export * from './public.ts'

const workerd: Platform = {
  // `withMillrace` doesn't see every caller: Durable Objects, for one
  host: () =>
    isolate().invocation?.getStore() ?? { ...cloudflareStanding(env), env: cloudflareEnv(env), waitUntil },
  openOther: createWorkerdPostgresDb,
  scope: { inRequest, inDrain },
}

/** Creates an app: see fetch-app.ts. */
export function defineApp<Env = Record<string, string | undefined>>(options?: AppOptions): App<Env> {
  isolate().defineApp ??= defineApp
  shareGateway(env)
  return defineAppOn<Env>(workerd, parts, options)
}
