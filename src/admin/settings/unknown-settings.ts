import { refuseSetting } from '../../postgres/db/address/read-address.ts'
import { loaderMistakeInKey } from './loader-mistakes.ts'
import type { Environment } from './settings.ts'
import { distance } from '../../base/errors/nearest-name.ts'

/** Every `MILLRACE_…` variable that is read somewhere. */
export const knownSettings = [
  'MILLRACE_ALLOWED_ORIGINS',
  'MILLRACE_ALLOWED_TARGETS',
  'MILLRACE_ALLOW_INSECURE_TARGETS',
  'MILLRACE_DATABASE_CA',
  'MILLRACE_DATA_DIR',
  'MILLRACE_DEPLOYMENT',
  'MILLRACE_DOORBELL_HOST',
  'MILLRACE_DOORBELL_PORT',
  'MILLRACE_DOORBELL_SECRET',
  'MILLRACE_DOORBELL_URL',
  'MILLRACE_EGRESS_PROXY',
  'MILLRACE_EMBEDDED',
  'MILLRACE_ENCRYPTION_KEY',
  'MILLRACE_ENVIRONMENT',
  'MILLRACE_KEY',
  'MILLRACE_LEASE_MS',
  'MILLRACE_LISTEN',
  'MILLRACE_LOG_LEVEL',
  'MILLRACE_MAX_DRAINS',
  'MILLRACE_MCP_ISSUER',
  'MILLRACE_MCP_TENANT_CLAIM',
  'MILLRACE_MCP_TENANT_STREAMS',
  'MILLRACE_MCP_TOOLS',
  'MILLRACE_NEON_GATEWAY',
  'MILLRACE_OBJECTS',
  'MILLRACE_OBJECTS_LOCATION',
  'MILLRACE_POLL_MAX_MS',
  'MILLRACE_POLL_MIN_MS',
  'MILLRACE_PREVIOUS_ENCRYPTION_KEYS',
  'MILLRACE_PUBLIC_URL',
  'MILLRACE_QUEUE',
  'MILLRACE_QUEUE_CONSUMER',
  'MILLRACE_ROOT_KEY',
  'MILLRACE_SCHEMA',
  'MILLRACE_SLEEP',
  'MILLRACE_SLEEP_AFTER_MS',
  'MILLRACE_SLEEP_MAX_MS',
  'MILLRACE_SUBREQUESTS',
  'MILLRACE_URL',
]

/** Those of Millrace's own tests, and one that is refused with its own advice. */
const unreported = /^MILLRACE_(TEST|NODE|DATABASES$)/

/** An unknown variable with our prefix, and the one that was probably meant. */
export interface UnknownSetting {
  name: string
  /** Null: there is no similar one. */
  nearest: string | null
}

/**
 * Lists variables named `MILLRACE_…` that Millrace doesn't know, because a typo would otherwise go unnoticed.
 */
export function unknownSettings(env: Environment): UnknownSetting[] {
  return Object.keys(env)
    .filter((name) => name.startsWith('MILLRACE_') && !unreported.test(name) && !knownSettings.includes(name))
    .toSorted()
    .map((name) => ({ name, nearest: nearestOf(name) }))
}

/** Without these, a process uses other tables, counts a copy as the original, or sends past the proxy. */
const unsafeToMiss = new Set(['MILLRACE_SCHEMA', 'MILLRACE_ENVIRONMENT', 'MILLRACE_EGRESS_PROXY'])

/**
 * Other unknown names only get a warning, because apps use the prefix too, and so does Kubernetes for a service.
 *
 * @throws INVALID_SETTING if a setting that is unsafe to miss is absent, and a variable has almost its name; or if
 *   a name begins with a byte-order mark, which `node --env-file` keeps
 */
export function assertNoMisspelledSetting(env: Environment): void {
  for (const name of ['DATABASE_URL', 'DATABASE_URL_UNPOOLED', ...knownSettings])
    if (env[`\ufeff${name}`] && env[name] === undefined)
      refuseSetting(
        name,
        'has a byte-order mark before its name: save its file as UTF-8 without one (no BOM)',
      )
  for (const { name, nearest } of unknownSettings(env)) {
    if (nearest === null || !unsafeToMiss.has(nearest) || env[nearest] || !env[name]) continue
    // these can be an app's own: a second schema, and the scheme of a URL
    if (name.startsWith(nearest) || name.endsWith('_SCHEME') || distance(name, nearest) > 2) continue
    refuseSetting(name, `is not a setting: rename it to ${nearest}, or remove it to go on without that`)
  }
}

interface WarningLog {
  warn(facts: object, message: string): void
}

/**
 * Warns of unknown names, and of keys that have kept a comment or quotes from their file. Such a key is still used,
 * because secrets may have been encrypted with it.
 */
export function warnOfMistakenSettings(env: Environment, log: WarningLog): void {
  warnOfUnknownSettings(env, log)
  for (const setting of knownSettings) {
    const value = env[setting]
    const mistake = typeof value === 'string' && /_(KEYS?|SECRET)$/.test(setting) && loaderMistakeInKey(value)
    if (mistake)
      log.warn(
        { setting },
        `${setting} ${mistake}. Your other processes may have another value. Before you change it, see "One file for several tools" in docs/reference/settings.md`,
      )
  }
}

/** Logs a warning for each unknown variable. */
export function warnOfUnknownSettings(env: Environment, log: WarningLog): void {
  for (const { name, nearest } of unknownSettings(env)) {
    const hint = nearest === null ? '' : `: did you mean ${nearest}?`
    log.warn({ setting: name, nearest }, `Unknown variable ${name}${hint}`)
  }
}

function nearestOf(name: string): string | null {
  const longer = knownSettings.find((other) => other.startsWith(name))
  if (longer !== undefined) return longer
  const [best] = knownSettings
    .map((other) => ({ other, far: distance(name, other) }))
    .toSorted((a, b) => a.far - b.far)
  // if more than a third of its letters differ, it is another word
  return best !== undefined && best.far <= (name.length - 'MILLRACE_'.length) / 3 + 1 ? best.other : null
}
