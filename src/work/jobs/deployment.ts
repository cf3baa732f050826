import type { SourceDefinition } from '../../base/api/source.ts'
import { guestEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'
import { checkJob, type Declarations, type StreamDeclaration } from './declarations.ts'
import { declareApp, type Declared, type Declarer } from './declare-app.ts'
import type { LocalJob } from './local-job.ts'
import { assumedLive, logDeclared } from './log-declared.ts'
import { withoutReplaced } from './replaces.ts'

/** What has started an invocation. A platform's cron only calls the live deployment. */
export type Cause = 'request' | 'wake'

/**
 * What a platform tells about an invocation (J5). `live`: only the live deployment gets it. `unproven`: a version that isn't
 * deployed may get it, too. `assumed`: the same, but there is no way to wake the live one instead. With that, or without any,
 * code counts as live when it first runs. `pinnable`: the live deployment gets it, unless its sender has chosen another.
 */
export type Standing = 'live' | 'unproven' | 'assumed' | 'pinnable'

/** The options of {@link createDeployment}. */
export interface DeploymentOptions {
  /** Tells the apps of one database apart. Default: deployments with a job in common are one app. */
  name?: string | undefined
  jobs: readonly LocalJob[]
  streams: readonly StreamDeclaration[]
  sources?: readonly SourceDefinition[]
  ports: Pick<Ports, 'clock' | 'log'>
  /** Environment variables or bindings, for the platform's id of this deployment. */
  env: Readonly<Record<string, unknown>>
  /** Where a forwarder can wake the app: its MILLRACE_PUBLIC_URL. Default: nowhere. */
  url?: string | null | undefined
  /** For development and tests: whatever was loaded last applies, even if it was replaced before. Default: false. */
  isDevelopment?: boolean | undefined
  /** The environment of the process. */
  environment?: string | null | undefined
  /** Of the caller's invocation. */
  standing?: ((cause: Cause) => Standing | undefined) | undefined
  /** @internal What the app's address says about this deployment, for a `pinnable` request. It never rejects. */
  askAddress?: (() => Promise<Standing | undefined> | undefined) | undefined
  /** `clock.now()` before the app's first write. New jobs get the events since then. Default: now. */
  usedSince?: number | undefined
  /** Whether this is a web process or a script at the moment. If it lacks some of the app's jobs, they go on. Default: no. */
  isPassive?: (() => boolean) | undefined
  /** @internal Whether the same app has declared more since. Then being replaced is no rollback. */
  isOutdated?: (() => boolean) | undefined
}

/** The code that runs here: what it declares, and its handlers. */
export interface Deployment {
  /** Empty if the app has no name. */
  readonly app: string
  /** Of the app's name and its declarations. */
  readonly hash: string
  /** The platform's id of this deploy; empty if it has none. */
  readonly version: string
  readonly jobs: ReadonlyMap<string, LocalJob>
  /** @internal The jobs whose events only their app can route, each with its `routing`. */
  readonly routings?: ReadonlyMap<string, string>
  /** @internal Its formats of webhooks, as claims take them: see drizzle/functions/webhooks/known_formats.sql. */
  readonly formatKeys?: readonly string[]
  readonly isSynced: boolean
  /**
   * Stores the declarations, unless a newer deployment has replaced them (J1). One statement if they are known, two if
   * they are new, and none after that. Drains and `startJobs` call it, and writes don't have to wait for it.
   *
   * @returns whether anything has changed, so that work may be due
   * @throws INVALID_INPUT for a cron
   */
  sync(db: Db, cause?: Cause): Promise<boolean>
  /**
   * Like `sync`, for a deployment that is known to serve the app. If it was replaced, and the newer one shows no sign of
   * life for 30 seconds, it takes over. Without a `version`, that takes ten minutes.
   *
   * @param isProcess no platform has called it, so it waits ten minutes in any case
   */
  contest(db: Db, isProcess?: boolean): Promise<boolean>
  /** Takes the state that a later statement has found; null: the database doesn't know it, so it was restored or reset. */
  learn(state: DeploymentState | null | undefined): void
  /** @internal Before `sync`: the caller's request is a signed ring, which is never pinned to a deployment. */
  noteRing?(): void
  /** @internal After `sync`: whether the caller's request has to leave all work to the live deployment (J5). */
  mayBeUndeployed?(): boolean
  /** @internal Whether only its declarations tell the caller's version from the live one (J5). */
  lacksVersion?(): boolean
  /** @internal After `learn`: when a wake has to come to finish a rollback; null: there is none. */
  contestInMs?(): number | null
}

/** While a deploy spreads, the old version still gets invocations. It must not take them for a rollback. */
const rollbackMs = 30_000
/** How long the answer of the app's address counts, from the question. A rollback needs two answers. */
const answerMs = rollbackMs / 2

/** See the table `deployments`. */
export type DeploymentState = 'current' | 'replaced' | 'displaced'

/** Platforms set one of these to something new with each deploy or commit. */
const versionVariables = [
  'MILLRACE_DEPLOYMENT',
  'VERCEL_DEPLOYMENT_ID',
  'DENO_DEPLOYMENT_ID',
  'RAILWAY_DEPLOYMENT_ID',
  'RENDER_GIT_COMMIT',
  'FLY_IMAGE_REF',
  'K_REVISION',
]

/**
 * Sends no statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function createDeployment(options: DeploymentOptions): Promise<Deployment> {
  const { name: app = '', ports, url = null, usedSince = ports.clock.now() } = options
  if (options.name !== undefined) assertSharedName('app', app)
  const declarations: Declarations = {
    jobs: withoutReplaced(byName(options.jobs).map(checkJob)),
    streams: byName(options.streams),
    sources: byName(options.sources ?? []),
  }
  const hash = await sha256Hex(JSON.stringify([app, declarations]))
  const isGuest = options.environment === guestEnvironment
  const version = isGuest ? guestEnvironment : versionOf(options.env)
  const isDevelopment = isGuest || options.isDevelopment === true
  // not a promise: on Workers, that would belong to one request
  let isSynced = false
  let isReplaced = false
  let isPartial = false
  /** It was partial because it was passive. */
  let isLeftToWorker = false
  /** The database has called it the live one. */
  let isConfirmed = false
  /** An earlier try may have stored the declarations, and woken nobody. */
  let isInDoubt = false
  let lastOutcome: Declared['outcome'] | undefined
  const isPassive = (): boolean => version === '' && options.isPassive?.() === true
  /** Of the app's address. Only Vercel is asked, where requests can share a promise. */
  let answer: { until: number; standing: Standing | undefined; arrived?: Promise<void> } | undefined
  const toldIn = (cause: Cause): Standing | undefined =>
    isDevelopment ? undefined : options.standing?.(cause)

  function standingIn(cause: Cause): Standing | undefined {
    const told = toldIn(cause)
    if (told !== 'pinnable') return told
    return answer !== undefined && ports.clock.now() < answer.until ? answer.standing : 'unproven'
  }
  async function askAddress(): Promise<void> {
    if (answer !== undefined && ports.clock.now() < answer.until) return answer.arrived
    const asked: typeof answer = { until: ports.clock.now() + answerMs, standing: 'unproven' }
    answer = asked
    return (asked.arrived = options.askAddress?.()?.then((standing) => void (asked.standing = standing)))
  }

  async function declare(db: Db, mode: Declarer['mode'], waitMs?: number): Promise<boolean> {
    const usedForMs = (): number => ports.clock.now() - usedSince
    const declarer = { app, hash, version, url, mode, waitMs, isPassive: mode === 'sync' && isPassive() }
    const declared = await declareApp(db, declarer, declarations, usedForMs).catch((error: unknown) => {
      isInDoubt ||= mayHaveCommitted(error)
      throw error
    })
    const { outcome } = declared
    const isNews = outcome !== lastOutcome
    lastOutcome = outcome
    if (isNews || outcome === 'applied') logDeclared(ports.log, declared, isGuest)
    // the live deployment is woken once, and may be this one
    if (outcome === 'unproven') return isNews
    isPartial = outcome === 'partial'
    isLeftToWorker = isPartial && declarer.isPassive
    // the database may be adopted later
    isSynced = outcome !== 'foreign'
    isReplaced = outcome === 'replaced'
    isConfirmed = outcome === 'applied' || outcome === 'current'
    const hasChanged = outcome === 'applied' || (isInDoubt && isConfirmed)
    isInDoubt = false
    return hasChanged
  }
  /** For a deployment that serves the app. Without an id or a platform's word, it may be one of several that do. */
  function contest(db: Db, isProven: boolean): Promise<boolean> | false {
    if (isSynced && !isLeftToWorker && (!isReplaced || options.isOutdated?.())) return false
    return declare(db, 'contest', isProven ? rollbackMs : undefined)
  }
  /** The address is only asked if the database doesn't call this deployment the live one. */
  async function sync(db: Db, cause: Cause = 'request'): Promise<boolean> {
    const isPinnable = toldIn(cause) === 'pinnable'
    const standing = standingIn(cause)
    const hasChanged = await syncAs(db, standing)
    if (!isPinnable || standing !== 'unproven' || isConfirmed) return hasChanged
    await askAddress()
    const answered = standingIn(cause)
    return (answered !== 'unproven' && (await syncAs(db, answered))) || hasChanged
  }
  async function syncAs(db: Db, standing: Standing | undefined): Promise<boolean> {
    if (standing === 'live') return contest(db, true)
    if (isSynced && (!isLeftToWorker || isPassive())) return false
    const mode = isDevelopment ? 'force' : standing === 'unproven' ? 'ask' : 'sync'
    const hasChanged = await declare(db, mode)
    if (hasChanged && standing === 'assumed') ports.log.warn({}, assumedLive)
    return hasChanged
  }
  return {
    ...{ app, hash, version, jobs: new Map(options.jobs.map((job) => [job.name, job])) },
    routings: new Map(declarations.jobs.flatMap(({ name, routing }) => (routing ? [[name, routing]] : []))),
    formatKeys: declarations.streams.flatMap(({ name: stream, formats = [] }) =>
      formats.flatMap(({ name, texts = [] }) => [
        `format ${stream} ${name}`,
        ...texts.map((type) => `text ${stream} ${name} ${type}`),
      ]),
    ),
    get isSynced() {
      return isSynced
    },
    sync,
    contest: async (db, isProcess = false) =>
      isDevelopment ? sync(db) : contest(db, !isProcess && (version !== '' || standingIn('wake') === 'live')),
    learn(state) {
      isSynced &&= state !== null || isPartial
      isReplaced = state === 'replaced'
      isConfirmed &&= !isReplaced
    },
    noteRing() {
      if (toldIn('request') === 'pinnable') answer = { until: ports.clock.now() + answerMs, standing: 'live' }
    },
    mayBeUndeployed: () => !isConfirmed && standingIn('request') === 'unproven',
    lacksVersion: () => version === '' && standingIn('request') === 'unproven',
    contestInMs: () => (isReplaced && standingIn('wake') === 'live' ? rollbackMs + 1_000 : null),
  }
}

/** The order of imports must not change the hash. */
function byName<Named extends { name: string }>(items: readonly Named[]): Named[] {
  return items.toSorted((one, other) => (one.name < other.name ? -1 : 1))
}

/** The platform's id of this deploy; '': it has none. */
export function versionOf(env: DeploymentOptions['env']): string {
  const metadata = env.CF_VERSION_METADATA as { id?: unknown } | undefined
  const values = [...versionVariables.map((name) => env[name]), metadata?.id]
  return values.find((value): value is string => typeof value === 'string' && value !== '')?.slice(-256) ?? ''
}

/** Whether a variable says that this code was deployed. Cloudflare's binding wouldn't tell: `wrangler dev` fills it, too. */
export function hasDeploymentId(env: DeploymentOptions['env']): boolean {
  return versionVariables.some((name) => Boolean(env[name]))
}
