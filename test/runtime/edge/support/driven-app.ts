import { AsyncResource } from 'node:async_hooks'
import { serverless, type ServerlessOptions } from '../../../../src/app/adapters/node-serverless.ts'
import { defineApp as defineFetchApp } from '../../../../src/app/entries/fetch-app.ts'
import { defineApp, type App, type AppOptions } from '../../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import type { Edge } from '../../../../src/runtime/edge/create-edge.ts'
import type { PlatformLimits } from '../../../../src/runtime/edge/limits.ts'
import type { WaitUntil } from '../../../../src/runtime/host/dispatcher.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import type { DrivenGlobals } from './driven-globals.ts'
import type { DrivenProcess } from './driven-process.ts'

/** Declares the streams and jobs of an app, as its file does when a process loads it. */
export type Declare = ((app: App) => void) & Pick<AppOptions, 'around'>

/** What a platform calls in an invocation. */
export type Handlers = Pick<Edge, 'fetch' | 'drainAll' | 'drainWakes' | 'deliver'>

/** An app in a driven process. Only its public API is used. */
export interface AppSetup {
  declare: Declare
  globals: DrivenGlobals
  process: DrivenProcess
  env: Environment
  db: Db
}

/** Calls `app.start()`, and returns `app.fetch`. The variable JOBS can list the names of those to run. */
export function startApp(setup: AppSetup): App['fetch'] {
  const { globals, process, env } = setup
  return globals.inside(process, env, () => {
    const app = load(setup)
    const jobs = (env.JOBS as string[] | undefined)?.map((name) => ({ name }))
    void process.boot(app.start({ jobs }))
    return AsyncResource.bind(app.fetch)
  })
}

/** The app with the adapter of `millrace/serverless`. Its drains report nothing. */
export function serverlessApp(setup: AppSetup, waitUntil: WaitUntil, limits: PlatformLimits): Handlers {
  const { MILLRACE_QUEUE, ...env } = setup.env
  const queue = MILLRACE_QUEUE as ServerlessOptions['queue']
  return setup.globals.inside(setup.process, env, () => {
    const app = load(setup)
    // the adapter has no option for connections, which an app in workerd knows by itself
    const runtime = runtimeOf(app)
    const setHost = runtime.setHost.bind(runtime)
    runtime.setHost = (host) => setHost(() => ({ ...host(), limits }))
    const { cron, consume } = serverless(app, { waitUntil, queue })
    const deliver = AsyncResource.bind(() => app.store.deliver())
    return {
      fetch: AsyncResource.bind(app.fetch),
      drainAll: AsyncResource.bind((_, budgetMs) => cron(budgetMs) as Promise<never>),
      drainWakes: AsyncResource.bind((_, bodies, budgetMs) => consume(bodies, budgetMs) as Promise<never>),
      deliver: () => deliver,
    }
  })
}

function load({ declare, globals, process, db, env }: AppSetup): App {
  // the timers of a real connection need the real time
  const connectDirect: Db['connectDirect'] = async () => {
    const session = await globals.outside(() => db.connectDirect())
    return {
      query: (text, values) => globals.outside(() => session.query(text, values)),
      execute: (script) => globals.outside(() => session.execute(script)),
      onNotification: (listener) => session.onNotification(AsyncResource.bind(listener)),
      onClose: (listener) => session.onClose(AsyncResource.bind(listener)),
      close: () => globals.outside(() => session.close()),
    }
  }
  // with a proxy, it stands for an app on Cloudflare, which can't use that
  const define = env.MILLRACE_EGRESS_PROXY === undefined ? defineApp : defineFetchApp
  const app = define({
    db: { ...db, connectDirect },
    basePath: '',
    log: process.ports.log,
    around: declare.around,
  })
  declare(app)
  return app
}
