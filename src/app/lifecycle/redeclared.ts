import { canonicalJson } from '../../base/json/canonical-json.ts'
import type { SharedLimit } from '../../work/jobs/shared-limits.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import type { Log } from '../../base/ports/ports.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import { isOnCloudflare } from '../../runtime/edge/limits.ts'
import type { DeclaredSource } from '../../webhooks/inbound/known-sources.ts'
import { isOtherCode } from '../jobs/other-code.ts'
import { callSiteOf, type CallSite } from './call-site.ts'
import type { DeclaredJob, DeclaredStream, OnDeclared } from './declared.ts'
import { isInDevelopment } from './not-live.ts'
import type { AppOptions, Host } from './platform.ts'

/** Whether code may be loaded again: in development and in tests. Without a sign of either, this is production. */
export function mayReload(host: Pick<Host, 'env' | 'isDevelopment'>): boolean {
  const env = { ...globalThis.process?.env, ...host.env }
  if (isInDevelopment({ ...host, env }) || globalThis.process?.execArgv?.includes('--hot')) return true
  if (env.NODE_ENV) return /^(?:dev|local|test)/.test(String(env.NODE_ENV))
  return env.NODE_TEST_CONTEXT !== undefined || /^test\b/.test(String(env.npm_lifecycle_event))
}

/** Decides about names that are declared again. */
export interface DeclarationGuard {
  onDeclared: OnDeclared
  /** Wraps a method of the app that declares something, so that the guard knows where it is called from. */
  watch<Method extends (...given: never[]) => unknown>(method: Method): Method
}

/** What the guard has to know of its app. */
export interface GuardedApp extends Pick<AppOptions, 'name' | 'databaseUrl'> {
  log: Log
  isReload(): boolean
  /** Its writes start drains, which run everybody's work with this app's code. */
  isServerless(): boolean
}

/** Each place that has declared code, with its app and name. It also notices a whole app that is defined for each request. */
const ofAllApps = new Set<string>()

/**
 * In development, a declaration replaces the one before. In production, code has to be declared once, because what it has
 * captured, such as one user's request, would serve everybody's work. Only a second bundle may repeat it, which is told by
 * its place: a request comes from the same place as the one before, and a bundle never does.
 */
export function guardDeclaring(app: GuardedApp): DeclarationGuard {
  const { log, isReload } = app
  const warned = new Set<string>()
  /** Where the code of each name was declared. */
  const sites = new Map<string, CallSite[]>()
  let running: Parameters<DeclarationGuard['watch']>[0] | undefined

  function warnOnce(kind: string, name: string, text: string): void {
    const subject = `The ${kind} "${name}"`
    if (warned.has(subject)) return
    warned.add(subject)
    log.warn({ [kind]: name }, `${subject} was declared again${text}`)
  }
  const onDeclared: OnDeclared = (kind, name, first, second) => {
    // a hook follows its job
    if (kind === 'job' && (second as DeclaredJob).onEnd !== undefined)
      return first === undefined || isReload()
    const key = `${kind} ${name}`
    // a Worker's start has no request, and a stack trace would make workerd parse the whole Worker again
    const site = hasCode(kind, second) && running && !isWorkerStarting() ? callSiteOf(running) : undefined
    const isRepeat = first !== undefined && !isReload()
    if (isRepeat && hasCode(kind, first) && hasCode(kind, second)) {
      const before = sites.get(key) ?? []
      if (!isOtherBundle(site, before) || isOtherDeclaration(kind, first, second))
        throw declaredTwice(kind, name, first)
      sites.set(key, [...before, site])
      warnOnce(
        kind,
        name,
        " in another bundle, and keeps its first code. If that isn't the same code, rename one",
      )
      return false
    }
    if (isRepeat && !hasAllOf(kind, second, first)) {
      if (hasAllOf(kind, first, second)) return false
      throw declaredOtherwise(kind, name)
    }
    if (site !== undefined) {
      const place = JSON.stringify([app.name, app.databaseUrl, key, site])
      if (ofAllApps.has(place) && !isReload() && app.isServerless()) throw definedTwice(kind, name)
      ofAllApps.add(place)
      sites.set(key, [site])
    }
    if (isRepeat) warnOnce(kind, name, ', which replaces the first. Declare it once, and share its handle')
    return true
  }
  return {
    onDeclared,
    watch: (method) =>
      function watched(...given: never[]): unknown {
        running = watched
        try {
          return method(...given)
        } finally {
          running = undefined
        }
      } as typeof method,
  }
}

/** Whether a declaration has functions or secrets that work for other callers too. */
function hasCode(kind: string, item: unknown): boolean {
  return kind === 'stream' ? (item as DeclaredStream).formats !== undefined : kind !== 'limit'
}

/** Whether one declaration of a stream or a limit can take the place of another, and nothing is lost. */
function hasAllOf(kind: string, one: unknown, other: unknown): boolean {
  const facts = new Set(factsOf(kind, one))
  return factsOf(kind, other).every((fact) => facts.has(fact))
}

function factsOf(kind: string, item: unknown): string[] {
  if (kind === 'limit') return [canonicalJson((item as SharedLimit).options)]
  const { retention, origin, types = [], formats } = item as DeclaredStream
  return [
    ...(retention === undefined ? [] : [canonicalJson(retention)]),
    ...(origin === undefined ? [] : [origin]),
    ...types.map((type) => `type ${type}`),
    ...Array.from(formats?.keys() ?? [], (format) => `format ${format}`),
  ]
}

/** Two modules may use one name for different things. The texts of their functions can prove that, but never the opposite. */
function isOtherDeclaration(kind: string, first: unknown, second: unknown): boolean {
  const [a, b] = [partsOf(kind, first), partsOf(kind, second)]
  return (
    JSON.stringify(a.options) !== JSON.stringify(b.options) ||
    a.functions.some((code, at) => isOtherCode(code, b.functions[at]!))
  )
}

function partsOf(
  kind: string,
  item: unknown,
): { options: unknown; functions: ((given: never) => unknown)[] } {
  if (kind === 'source') return { options: (item as DeclaredSource).definition, functions: [] }
  const { declaration, run, formats } = item as DeclaredJob & DeclaredStream
  if (kind === 'job') return { options: declaration, functions: [run] }
  return { options: [...formats!.keys()], functions: [...formats!.values()] }
}

function isOtherBundle(site: CallSite | undefined, before: readonly CallSite[]): site is CallSite {
  if (site === undefined) return false
  const inFile = before.filter(({ file }) => file === site.file)
  return mayShareFile() ? inFile.every(({ position }) => position !== site.position) : inFile.length === 0
}

/** A Worker is one file, and Next.js puts several layers of a route into one. It replaces this expression. */
function mayShareFile(): boolean {
  return isOnCloudflare() || Boolean(unlessThrown(() => process.env.NEXT_RUNTIME))
}

/** Until its first invocation, a Worker's clock shows 0. */
function isWorkerStarting(): boolean {
  return systemClock.now() === 0
}

function declaredTwice(kind: string, name: string, first: unknown): Error {
  const consumer = kind === 'job' ? (first as DeclaredJob).declaration.consumer : undefined
  const subject = consumer ? `consumer "${consumer.name}"` : `${kind} "${name}"`
  const instead =
    kind === 'source'
      ? 'For a secret for each customer, use `store.sources`'
      : `Pass what differs in the ${kind === 'job' && !consumer ? "run's data, as in `job.send({ userId })`" : "event's data"}`
  return invalidInput(
    'name',
    `is taken: the app already has a ${subject}. Declare it once, at the top of a module, and not for each request. ${instead}. If these are two, rename one. For a hot reload, set NODE_ENV=development`,
  )
}

function declaredOtherwise(kind: string, name: string): Error {
  const instead = kind === 'stream' ? `, or get one with \`app.stream('${name}')\`` : ''
  return invalidInput(
    'name',
    `is taken: the app already has a ${kind} "${name}" with other options. Declare it once, and share its handle${instead}. For a hot reload, set NODE_ENV=development`,
  )
}

function definedTwice(kind: string, name: string): Error {
  return invalidInput(
    'name',
    `is taken: an earlier app has declared the ${kind} "${name}" in the same place. Call defineApp once, at the top of a module, and not for each request. Handlers get the settings as \`env\`. If these are two apps, give each a \`name\``,
  )
}
