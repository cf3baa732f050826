// The entry point of `millrace/app` on Deno.
import { openProcessPool } from '../../runtime/edge/process-pool.ts'
import { defineAppOn, type App } from './define-app.ts'
import { parts } from './imported-parts.ts'
import type { AppOptions } from '../lifecycle/platform.ts'
import { processHost } from './process-host.ts'

export * from './public.ts'

/** Creates an app: see fetch-app.ts. */
export function defineApp<Env = Record<string, string | undefined>>(options?: AppOptions): App<Env> {
  return defineAppOn<Env>({ host: processHost, openOther: openProcessPool }, parts, options)
}
