// The entry point of `millrace/app` in workerd.
import { env, waitUntil } from 'cloudflare:workers'
import { createEdge } from '../edge/workerd-edge.ts'
import { cloudflareEnv } from './adapters/cloudflare-env.ts'
import { defineAppOn, type App } from './define-app.ts'
import type { Variables } from './job-types.ts'
import type { AppOptions } from './platform.ts'

export * from './public.ts'

/** Creates an app: see fetch-app.ts. */
export function defineApp<Env = Variables>(options?: AppOptions): App<Env> {
  // for callers that `withMillrace` doesn't see, such as Durable Objects
  return defineAppOn<Env>({ createEdge, host: () => ({ env: cloudflareEnv(env), waitUntil }) }, options)
}
