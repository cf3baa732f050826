// The entry point of `millrace/app` on Node.
import { createEdge } from '../edge/node-edge.ts'
import { openNodeSender } from '../webhooks/sending/node-http2.ts'
import { nodeProcess } from './node-process.ts'
import { defineAppOn, type App } from './define-app.ts'
import type { AppOptions } from './platform.ts'
import { processHost } from './process-host.ts'

export * from './public.ts'

/** Creates an app: see fetch-app.ts. */
export function defineApp(options?: AppOptions): App {
  return defineAppOn(
    { createEdge, host: processHost, openSender: openNodeSender, process: nodeProcess },
    options,
  )
}
