import { withoutValues } from '../../base/errors/query-values.ts'
import type { JobRouter } from '../../work/steps/await-routing.ts'
import type { Context, Hono } from 'hono'
import type { Health } from '../../base/api/health.ts'
import type { JobDetails } from '../../base/api/job.ts'
import type { Route } from '../../base/api/routes/route.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { DeclaredSources } from '../../webhooks/inbound/known-sources.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { AttachWaker } from '../../base/ports/waker.ts'
import type { Written } from '../../base/ports/written.ts'
import type { RunMessage } from '../../work/queues/send-arguments.ts'
import type { NewMessage } from '../../work/queues/message.ts'
import type { Delivery } from '../../webhooks/engine/attempt/attempt.ts'
import type { LocalFormats } from '../../webhooks/sending/formats/own-format.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import type { TargetPolicy } from '../../webhooks/sending/targets/target-url.ts'
import type { Authorize } from './app-login.ts'
import type { Gate } from './auth.ts'
import type { WaitLimits } from './places.ts'

/** The options of {@link createApp}. */
export interface AppOptions {
  db: Db
  /** The key with full access: MILLRACE_ROOT_KEY. Must not be empty. */
  rootKey: string
  ports: Ports
  /** The path of the app if it is part of another one, such as `/millrace`. Default: none. */
  basePath?: string
  /** Which webhook URLs are allowed. */
  targetPolicy: TargetPolicy
  /** Encrypts webhook secrets; with null, none can be stored. */
  sealer: Sealer | null
  /** @internal The formats of an app. */
  formats?: LocalFormats | undefined
  /** Makes delivery attempts, for test events. Absent: this host can't send them. */
  delivery?: (installationId: string) => Delivery
  /**
   * Called after each request that may have made work due, over HTTP or MCP. This is the place to start a drain, or
   * to wake a forwarder. If it throws, that is logged.
   */
  onNewWork?: (work: NewWork) => void
  /** Called after a webhook was created, changed or deleted. If it throws, that is logged. */
  onWebhookChange?: (info: WebhookInfo) => void
  /** @internal How many requests can wait at once. Tests lower it. */
  waitLimits?: WaitLimits
  /**
   * The origins whose pages can call the API and embed portals, such as `https://app.example.com`. Default: none.
   */
  allowedOrigins?: readonly string[]
  /** The address for links that customers open. Default: the address of the request that creates the link. */
  publicUrl?: string | null
  /** Wakes requests that wait for events or messages. Default: they poll. */
  attach?: AttachWaker
  /**
   * Sends and receives notifications on user channels. Absent: the endpoints report that this host has none.
   */
  channels?: ChannelPort
  /** Aborts when the host shuts down, which ends long polls and event streams. */
  shutdown?: AbortSignal
  /** The Prometheus metrics for /metrics. Absent: this host has none. */
  metrics?: () => Promise<string>
  /** Adds queues, topics, locks and schedules: pass `workRoutes` from `millrace/http/work`. Default: none. */
  workRoutes?: (app: Hono, options: AppOptions) => void
  /** @internal Adds /openapi.json and /docs. */
  docRoutes?: (app: Hono, options: AppOptions, gate: Gate) => void
  /** @internal Adds the endpoint for AI agents at /mcp. */
  mcpRoutes?: (app: Hono, options: AppOptions, gate: Gate) => void
  /** @internal Adds /receiver, which accepts deliveries for first steps. */
  receiverRoutes?: (app: Hono, options: AppOptions) => void
  /** @internal The sources of `millrace/app`. */
  sources?: DeclaredSources
  /** @internal The jobs of `millrace/app`. */
  jobs?: (name: string) => ServedJob | undefined
  /** @internal The login of `millrace/app`. */
  authorize?: Authorize | undefined
  /** The report of /readyz. Default: whether the database answers and has its tables. */
  ready?: () => Promise<Health>
}

/** @internal A job whose code this server has. */
export interface ServedJob {
  input: Exclude<JobDetails['input'], 'unknown'>
  /** @throws INVALID_INPUT if the job doesn't take this input */
  message(run: RunMessage & { data: unknown }): Promise<NewMessage>
  /** @throws INVALID_INPUT if the job's schema for this signal rejects the value */
  checkSignal(name: string, valueText: string): void
  router?: JobRouter | undefined
}

/** The user channels of a host. */
export interface ChannelPort {
  notify(channel: string, payload: string): Promise<void>
  /** Absent if there is no LISTEN connection. `ready` resolves when notifications arrive, or rejects. */
  listen?(
    channel: string,
    options: { signal: AbortSignal },
  ): AsyncIterable<ChannelValue> & { ready: Promise<void> }
}

/** What a listener receives. */
export type ChannelValue =
  | { kind: 'notification'; channel: string; payload: string }
  | { kind: 'reconnected' }
  | { kind: 'lagged'; missed: number }

/** What may be due after a request. */
export interface NewWork extends Written {
  /** With `stream`, `streamIds` has its number. Otherwise, it is `all`. */
  wakes: Exclude<Route['wakes'], 'nothing'>
  /** Hono's context of the request. On some platforms, its `executionCtx` keeps an invocation running. */
  context: Context
}

/** Which webhook changed. */
export interface WebhookInfo {
  id: string
  change: 'created' | 'updated' | 'deleted' | 'revived'
}

/** Calls a hook of the host. If it fails, the request doesn't, because it has already done its work. */
export function notifyHost<Info>(ports: Ports, hook: ((info: Info) => void) | undefined, info: Info): void {
  try {
    hook?.(info)
  } catch (error) {
    ports.log.error(
      { error: error instanceof Error ? withoutValues(error.message) : typeof error },
      'A hook of the app threw an error',
    )
  }
}
