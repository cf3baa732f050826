import type { Deliver } from '../db/after-commit.ts'
import type { Db } from '../db/port.ts'
import type { EdgeApp } from '../edge/choose-driver.ts'
import type { EdgeOptions } from '../edge/parts.ts'
import type { Deployment } from '../jobs/deployment.ts'
import type { Millrace } from '../millrace.ts'
import type { Log, Ports } from '../ports/ports.ts'
import type { Environment, Settings } from '../settings/settings.ts'

/** The options of `defineApp`. */
export interface AppOptions {
  /** Default: `DATABASE_URL`. */
  databaseUrl?: string | undefined
  /** A database from one of Millrace's drivers, for example to share your pool. `close` leaves it open. */
  db?: Db
  /** Where your app serves the HTTP API, the console and the portal. Default: `/millrace`. */
  basePath?: string
  /** Only needed to tell several apps on one database apart. */
  name?: string
  /** You can pass a pino logger. Default: warnings and errors go to the console. */
  log?: Log
}

/** What the place where the app runs provides. */
export interface Host {
  /** Connections are kept for each such object, so pass the same one every time. */
  env: Environment
  /** With it, the function that writes also delivers. Without it, a write only wakes other processes. */
  waitUntil?: ((promise: Promise<unknown>) => void) | undefined
  /** An edge is kept for each such object, so pass the same one every time. */
  edge?: EdgeOptions | undefined
  /** Where the current request has arrived, such as `https://example.com`. */
  origin?: string | undefined
  /** The workers of another copy of the app in this process. */
  running?: Running | undefined
}

/** An app, as far as its host has to know it. It is the same object every time. */
export interface Site {
  readonly basePath: string
}

/** What differs between JavaScript runtimes. Each entry of `millrace/app` has one. */
export interface Platform {
  createEdge(ports: Ports, options: EdgeOptions): EdgeApp
  /** What can be known without an adapter. It is asked at each call. */
  host(site: Site): Host
  /** For test events. Default: `fetch`. */
  openSender?: EdgeOptions['openSender']
  /** Absent if the runtime has no long-lived processes. */
  process?: {
    /** Opens a pool without connecting. */
    openDb(settings: Settings): Db
    start(setup: ProcessSetup): Promise<Running>
  }
}

/** An app with its settings and connections. */
export interface Opened {
  env: Environment
  settings: Settings
  ports: Ports
  /** The store's database. */
  db: Db
  store: Millrace
}

export interface ProcessSetup extends Pick<Opened, 'settings' | 'ports' | 'db'> {
  deployment: Deployment
}

/** What does the app's work in this process, instead of serverless drains. */
export interface Running {
  deliver: Deliver
  /** How it changes the HTTP API. */
  edge: EdgeOptions
  stop(): Promise<void>
}
