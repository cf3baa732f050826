// The entry point of `millrace/app` on Node.
import { isOnCloudflare } from '../../runtime/edge/limits.ts'
import { openProcessPool } from '../../runtime/edge/process-pool.ts'
import { openWarningSender } from '../../webhooks/sending/node-warning-sender.ts'
import { isolate } from '../adapters/cloudflare-isolate.ts'
import { nextServer } from '../adapters/next-server.ts'
import { parts } from './node-parts.ts'
import { nodeProcess } from './node-process.ts'
import { defineAppOn, type App } from './define-app.ts'
import type { AppOptions } from '../lifecycle/platform.ts'
import { processHost } from './process-host.ts'
import { runtimeOf } from '../lifecycle/runtime.ts'

export * from './public.ts'

/** Creates an app: see fetch-app.ts. */
export function defineApp<Env = Record<string, string | undefined>>(options?: AppOptions): App<Env> {
  const inWorker = isolate().defineApp?.<Env>(options)
  if (inWorker !== undefined) return inWorker
  const app = defineAppOn<Env>(
    { host: processHost, openOther: openProcessPool, openSender: openWarningSender, process: nodeProcess },
    parts,
    options,
  )
  if (isOnCloudflare())
    runtimeOf(app).ports.log.warn(
      {},
      "No job will run: this Worker's entry doesn't use withMillrace from millrace/cloudflare. Run `millrace init`",
    )
  nextServer().copies.get(runtimeOf(app).basePath)?.onDefined(app)
  return app
}
