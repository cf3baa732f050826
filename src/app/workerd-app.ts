// The entry point of `millrace/app` in workerd.
import { createEdge } from '../edge/workerd-edge.ts'
import { defineAppOn, type App } from './define-app.ts'
import type { AppOptions } from './platform.ts'
import { processHost } from './process-host.ts'

export * from './public.ts'

/** Creates an app: see fetch-app.ts. */
export function defineApp(options?: AppOptions): App {
  return defineAppOn({ createEdge, host: processHost }, options)
}
