import type { NeonFetchOptions, NeonHttpOptions } from '../db/drivers/neon-http.ts'
import type { Db } from '../db/port.ts'
import type { AppOptions } from '../http/context.ts'
import type { DeclaredSources } from '../inbound/known-sources.ts'
import type { Deployment } from '../jobs/deployment.ts'
import {
  readSettings,
  required,
  type Environment,
  type McpSettings,
  type Settings,
} from '../settings/settings.ts'
import type { Tokens } from '../webhooks/engine/authenticate.ts'
import { targetPolicyOf } from '../webhooks/sending/allowed-targets.ts'
import type { Sender } from '../webhooks/sending/sender.ts'
import type { TargetPolicy } from '../webhooks/sending/target-url.ts'
import { createSealer, type Sealer } from '../webhooks/sealing/seal.ts'
import type { PlatformLimits } from './limits.ts'

/** Created once per isolate and environment. All invocations may use it. */
export interface Parts {
  settings: Settings
  db: Db
  sealer: Sealer | null
  tokens: Tokens
  /** Opens a sender that follows the target policy from the settings. */
  openSender: () => Sender
}

/** Options of `createEdge`. */
export interface EdgeOptions {
  /** Default: Neon's driver over HTTP for a database on Neon, and `pg` for any other. */
  openDb?: (options: NeonHttpOptions & { url: string }) => Db
  /** The path of the HTTP API inside another app, such as `/millrace`. Default: none. */
  basePath?: string
  /**
   * Also serves the page where customers manage their webhooks, at /portal: pass `portal` from `millrace/portal`. Default:
   * none, so that the bundle doesn't contain it.
   */
  portal?: (request: Request, env: Environment, basePath: string) => Response | undefined
  /** Set by `millrace/app`: the jobs that drains run. Called for each drain. */
  deployment?: (env: Environment) => Promise<Deployment>
  /** What the platform allows an invocation. */
  limits?: PlatformLimits
  /** How to send webhooks. Default: with `fetch`; on Node, with connections whose addresses are checked. */
  openSender?: (options: { policy: TargetPolicy }) => Sender
  /**
   * Also serves AI agents at /mcp: pass `mcpRoutes` from `millrace/mcp`. Default: none, so that the bundle doesn't
   * contain it.
   */
  mcpRoutes?: (settings: McpSettings) => NonNullable<AppOptions['mcpRoutes']>
  /** @internal The database of `millrace/app`, which needs no address. */
  ownDb?: () => Db
  /** @internal The sources of `millrace/app`. */
  findSource?: DeclaredSources['find']
  /** @internal What `millrace/app` changes about the HTTP API. */
  api?: Partial<AppOptions>
}

/**
 * Opens the database of an environment, and reads its settings.
 *
 * @throws INVALID_SETTING with the name of the variable
 */
export function openEnvironment(
  env: Environment,
  openDb: NonNullable<EdgeOptions['openDb']>,
): Pick<Parts, 'settings' | 'db'> {
  const settings = readSettings(env)
  const database = databaseOf(env, settings)
  return { settings, db: openDb({ ...database, url: required(database.url ?? null, 'DATABASE_URL') }) }
}

/** Where the database of an environment is. DATABASE_URL comes first, because a Hyperdrive may be for other data. */
export function databaseOf(
  env: Environment,
  { databaseUrl, schema, environment }: Settings,
): NeonFetchOptions {
  const hyperdrive = env.HYPERDRIVE as { connectionString?: string } | undefined
  // a local gateway instead of Neon
  const gateway = env.MILLRACE_NEON_GATEWAY as string | undefined
  return { url: databaseUrl ?? hyperdrive?.connectionString, schema, environment, gateway }
}

/**
 * Adds what is needed to deliver. Importing the keys takes longer than everything else.
 *
 * @throws INVALID_SETTING with the name of the variable
 */
export async function makeParts(
  { settings, db }: Pick<Parts, 'settings' | 'db'>,
  openSender: NonNullable<EdgeOptions['openSender']>,
): Promise<Parts> {
  const { encryptionKey: current, previousEncryptionKeys: previous } = settings
  const sealer = current === null ? null : await createSealer({ current, previous })
  const policy = targetPolicyOf(settings)
  return { settings, db, sealer, tokens: new Map(), openSender: () => openSender({ policy }) }
}

/**
 * Creates something once per environment. Bindings don't change within an isolate, but tests and platforms can run
 * several environments in one. It shares the result, never the promise: on Workers, a promise belongs to its
 * request, and others that await it hang when that request ends.
 */
export function onceFor<Made extends object>(
  make: (env: Environment) => Promise<Made>,
): (env: Environment) => Promise<Made> {
  const known = new WeakMap<Environment, Made>()
  return async (env) => {
    const made = known.get(env) ?? (await make(env))
    known.set(env, made)
    return made
  }
}
