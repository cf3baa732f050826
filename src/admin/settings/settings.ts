import { isLocalDatabase } from '../../postgres/db/address/is-local.ts'
import {
  mayBeCut,
  readAddress,
  refuseSetting as refuse,
  unquoted,
} from '../../postgres/db/address/read-address.ts'
import { readCertificates } from '../../postgres/db/address/read-certificates.ts'
import { environmentNameRule, isEnvironmentName } from '../../base/names/labels.ts'
import { assertSchemaName } from '../../base/names/names.ts'
import { assertLoaded, loaderMistakeIn } from './loader-mistakes.ts'
import { platformEnvironment } from './platform-environment.ts'
import { assertNoMisspelledSetting } from './unknown-settings.ts'
import { parseAllowedTargets } from '../../webhooks/sending/targets/allowed-targets.ts'
import { readEgressProxy } from '../../webhooks/sending/targets/egress-proxy.ts'
import { parseUrl, pastedUrl } from '../../base/errors/parse-url.ts'

/** The settings from `process.env`, or from the bindings of an edge worker. */
export interface Settings {
  /** The database; null: the embedded one. */
  databaseUrl: string | null
  /** The direct (unpooled) address, for LISTEN and migrations; null: derived from `databaseUrl`. */
  directUrl: string | null
  /** The certificates of the private authorities that signed the database's, in PEM; null: none. */
  databaseCa: string | null
  /** Which embedded database. Default `postgres`. */
  embedded: 'postgres' | 'pglite'
  /** The folder of the embedded database. Default: `.millrace`. */
  dataDir: string
  /** The Postgres schema. Default `millrace`. */
  schema: string
  rootKey: string | null
  encryptionKey: string | null
  /** Earlier encryption keys, which still decrypt older secrets. */
  previousEncryptionKeys: string[]
  /** The environment of the process: MILLRACE_ENVIRONMENT, or the platform's; null: none. */
  environment: string | null
  /**
   * The name for a database that this process creates: MILLRACE_ENVIRONMENT. The platform's name only counts for a database
   * on this computer, because a preview may have production's address. It never counts if it is `production`, so that a
   * forwarder on a VM can use the database, too.
   */
  newDatabaseEnvironment: string | null
  /** Origins whose pages can call the API and embed portals. Default: none. */
  allowedOrigins: string[]
  /**
   * The address of the HTTP API for customers' browsers; null: the address of the request.
   *
   * The console loads its files from below that path, and accepts logins from that origin. Its cookie is limited to
   * the path, and is `Secure` with https. A proxy needn't add any header, and the console keeps working at its other
   * addresses.
   */
  publicUrl: string | null
  allowInsecureTargets: boolean
  /**
   * Private ranges and origins that webhooks can use. Default: none.
   *
   * Ranges apply to IP addresses in the URL, and to those that a public host name resolves to.
   */
  allowedTargets: string[]
  /**
   * The HTTP proxy for requests to webhooks and queue targets, with its credentials; null: none.
   *
   * - Tests, challenges, OAuth 2 token requests and requests to private networks use it too. The database and the
   *   doorbell don't. Millrace never prints the password.
   * - Millrace resolves the endpoint's name, checks the address, and asks for a tunnel to it, so the machine needs
   *   DNS. It only asks for an IPv6 address if there is no IPv4 address. It checks the endpoint's certificate inside
   *   the tunnel.
   * - If the proxy is down or refuses, the attempt fails with the cause `proxy`. The console and the portal say that
   *   the endpoint isn't at fault, and the log has a warning, at most once a minute. A 502, 503 or 504 of the proxy is
   *   `connection`, and no answer is `timeout`.
   * - `millrace doctor` checks that the proxy takes connections. A test event checks its credentials and rules.
   * - On Node, `HTTPS_PROXY` has no effect. If only that is set, Millrace warns.
   * - `NO_PROXY`, in the environment of the process, only applies to the origins in `allowedTargets`.
   */
  egressProxy: string | null
  /** Port of the HTTP server. Default 8787. */
  port: number
  /** False behind a pooler in transaction mode: only poll. Default: true. */
  listen: boolean
  /**
   * If a worker crashes, others take over its webhooks after this many milliseconds. Default: 30000. Without
   * `MILLRACE_LEASE_MS`, the webhooks of `millrace forward` and `millrace serve --deliver` are taken over after 5 seconds.
   */
  leaseMs: number
  /** @internal `MILLRACE_LEASE_MS=auto`: a started app holds its webhooks with a forwarder's short leases. */
  hasShortLease?: true
  /**
   * How often to poll if no wakes arrive: after `minMs`, then in doubling intervals up to `maxMs` while idle.
   */
  poll: { minMs: number; maxMs: number }
  /**
   * Lets an idle database sleep; null, the default: the LISTEN connection stays open.
   *
   * If the database doesn't answer when the process wakes up, it retries at least once a second: for a minute after a
   * ring, otherwise for ten seconds. Then it waits one minute, two, four and so on.
   */
  sleep: SleepSettings | null
  doorbell: DoorbellSettings
  /** How many requests an invocation at the edge can make, including statements. Default: 50, minimum 20. */
  subrequests: number
  mcp: McpSettings
}

/** What AI agents can do at /mcp, and how they log in. */
export interface McpSettings {
  /** Tools that change something. They are off unless they are listed here. */
  tools: readonly ('publish' | 'send' | 'redrive')[]
  /** The operator's identity provider, whose tokens are accepted in addition to API keys. Null: none. */
  issuer: string | null
  /** The public address of /mcp, which is the audience of these tokens; null without an issuer. */
  url: string | null
  /** The claim with the tenant of a token's owner, or `none` if every user may see all tenants. An issuer needs it. */
  tenantClaim: string | null
  /** The only streams that users with a tenant reach. A claim needs at least one. */
  tenantStreams: readonly string[]
}

/** When a forwarder closes its connections so that the database can sleep. */
export interface SleepSettings {
  /** After being idle for this long, if nothing is due within the same time. Default: 60000. */
  afterMs: number
  /** The longest sleep. Default: 3600000. */
  maxMs: number
}

/** The forwarder's doorbell: the settings of both ends. */
export interface DoorbellSettings {
  /** The shared secret, at least 24 bytes. Null: there is no doorbell. */
  secret: string | null
  /** Where to ring. Null: don't ring. */
  url: string | null
  /** The port for rings, health checks and metrics. Default: 8790 with a secret, otherwise null: none. */
  port: number | null
  /** The address to listen on. Default: `127.0.0.1`, for programs on the same machine, such as a proxy. */
  host: string
}

/** Environment variables or bindings. Strings, numbers and booleans are read. */
export type Environment = Record<string, unknown>

/**
 * Reads the settings. An empty variable counts as absent.
 *
 * @throws INVALID_SETTING with the name of the variable
 */
export function readSettings(env: Environment): Settings {
  assertOneDatabase(env)
  assertNoMisspelledSetting(env)
  const schema = text(env, 'MILLRACE_SCHEMA') ?? 'millrace'
  assertSchemaName(schema)
  const named = environmentName(env, 'MILLRACE_ENVIRONMENT')
  const environment = named ?? platformEnvironment(env)
  const url = databaseUrl(env, 'DATABASE_URL')
  const mayName = environment !== 'production' && (url === null || isLocalDatabase(url, text(env, 'PGHOST')))
  return {
    databaseUrl: url,
    directUrl: databaseUrl(env, 'DATABASE_URL_UNPOOLED'),
    databaseCa: certificates(env, 'MILLRACE_DATABASE_CA'),
    embedded: oneOf(env, 'MILLRACE_EMBEDDED', ['postgres', 'pglite']),
    dataDir: text(env, 'MILLRACE_DATA_DIR') ?? '.millrace',
    schema,
    rootKey: secretKey(env, 'MILLRACE_ROOT_KEY'),
    ...readEncryptionKeys(env),
    environment,
    newDatabaseEnvironment: mayName ? environment : named,
    allowedOrigins: list(env, 'MILLRACE_ALLOWED_ORIGINS').map(origin),
    publicUrl: publicUrl(env),
    allowInsecureTargets: flag(env, 'MILLRACE_ALLOW_INSECURE_TARGETS', false),
    allowedTargets: targets(env),
    egressProxy: egressProxyOf(env),
    port: wholeNumber(env, 'PORT', { otherwise: 8787, min: 0, max: 65_535 }),
    listen: flag(env, 'MILLRACE_LISTEN', true),
    // below a second, a busy machine loses its leases; above ten minutes, a crash becomes an outage
    ...readLease(env),
    poll: pollSettings(env),
    sleep: flag(env, 'MILLRACE_SLEEP', false) ? sleepSettings(env) : null,
    doorbell: doorbellSettings(env),
    // 50 is the limit of Cloudflare's free plan; a run needs 20 to get anything done
    subrequests: wholeNumber(env, 'MILLRACE_SUBREQUESTS', { otherwise: 50, min: 20, max: maxSubrequests }),
    mcp: mcpSettings(env),
  }
}

/**
 * To ignore this variable would leave its tenants without delivery, or start an empty embedded database. Its value has
 * passwords, so the error leaves it out.
 *
 * @throws INVALID_SETTING if MILLRACE_DATABASES is set
 */
export function assertOneDatabase({ MILLRACE_DATABASES: value }: Environment): void {
  if (unquoted(String(value ?? '').trim()) === '') return
  refuse(
    'MILLRACE_DATABASES',
    'is no longer supported: remove it. First move all tenants home with Millrace 0.9.0, and set DATABASE_URL to the home database. Or open each database as an installation of its own, with new API keys and the same MILLRACE_ENCRYPTION_KEY. See "Leave several databases" in docs/operate/upgrade.md',
  )
}

/** @throws INVALID_SETTING if the key is too short, or easy to guess */
export function readEncryptionKeys(
  env: Environment,
): Pick<Settings, 'encryptionKey' | 'previousEncryptionKeys'> {
  return {
    encryptionKey: secretKey(env, 'MILLRACE_ENCRYPTION_KEY'),
    previousEncryptionKeys: previousKeys(env),
  }
}

/**
 * Returns a setting that this process needs.
 *
 * @throws INVALID_SETTING with the name of the variable if it is missing
 */
export function required<Value>(value: Value | null, name: string): Value {
  return value ?? refuse(name, name.endsWith('_KEY') ? `is not set: ${keyAdvice}` : 'is not set')
}

const keyAdvice = 'use a random one, for example from `openssl rand -hex 24`'

const hourMs = 3_600_000

function pollSettings(env: Environment): Settings['poll'] {
  const minMs = wholeNumber(env, 'MILLRACE_POLL_MIN_MS', { otherwise: 1_000, min: 50, max: hourMs })
  const otherwise = Math.max(60_000, minMs)
  return { minMs, maxMs: wholeNumber(env, 'MILLRACE_POLL_MAX_MS', { otherwise, min: minMs, max: hourMs }) }
}

function sleepSettings(env: Environment): SleepSettings {
  return {
    afterMs: wholeNumber(env, 'MILLRACE_SLEEP_AFTER_MS', { otherwise: 60_000, min: 100, max: hourMs }),
    maxMs: wholeNumber(env, 'MILLRACE_SLEEP_MAX_MS', { otherwise: hourMs, min: 1_000, max: 168 * hourMs }),
  }
}

function mcpSettings(env: Environment): McpSettings {
  const tools = list(env, 'MILLRACE_MCP_TOOLS').map((tool) => tool.toLowerCase())
  const known = ['publish', 'send', 'redrive'] as const
  if (tools.some((tool) => !(known as readonly string[]).includes(tool)))
    refuse('MILLRACE_MCP_TOOLS', `may name: ${known.join(', ')}`)
  const issuer = httpUrl(env, 'MILLRACE_MCP_ISSUER')
  return {
    tools: known.filter((tool) => tools.includes(tool)),
    issuer,
    url: issuer === null ? null : `${required(publicUrl(env), 'MILLRACE_PUBLIC_URL')}/mcp`,
    ...mcpTenants(env, issuer),
  }
}

function mcpTenants(
  env: Environment,
  issuer: string | null,
): Pick<McpSettings, 'tenantClaim' | 'tenantStreams'> {
  const tenantClaim = text(env, 'MILLRACE_MCP_TENANT_CLAIM')
  const tenantStreams = list(env, 'MILLRACE_MCP_TENANT_STREAMS')
  if (issuer !== null) assertMcpTenants({ tenantClaim, tenantStreams })
  return { tenantClaim, tenantStreams }
}

/** Whose events, and which streams, the users of an identity provider get must be said. @throws INVALID_SETTING */
export function assertMcpTenants({
  tenantClaim,
  tenantStreams,
}: Pick<McpSettings, 'tenantClaim' | 'tenantStreams'>): void {
  if (!tenantClaim)
    refuse(
      'MILLRACE_MCP_TENANT_CLAIM',
      "is required with MILLRACE_MCP_ISSUER: name the claim with your customer's id, such as org_id, or write none if every user may see all tenants",
    )
  if (tenantClaim !== 'none' && !tenantStreams?.length)
    refuse(
      'MILLRACE_MCP_TENANT_STREAMS',
      "is required with a tenant claim: list the streams that your customers' agents may read, such as orders,invoices",
    )
  if (tenantClaim === 'none' && tenantStreams?.length > 0)
    refuse('MILLRACE_MCP_TENANT_STREAMS', 'has no effect with the claim none: name a claim, or remove it')
}

/** The limit of Cloudflare's paid plan. */
export const maxSubrequests = 10_000

function publicUrl(env: Environment): string | null {
  return httpUrl(env, 'MILLRACE_PUBLIC_URL')?.replace(/\/$/, '') ?? null
}

function doorbellSettings(env: Environment): DoorbellSettings {
  const secret = doorbellSecret(env)
  const url = httpUrl(env, 'MILLRACE_DOORBELL_URL')
  if (url !== null && secret === null)
    refuse('MILLRACE_DOORBELL_SECRET', "must be set to ring a doorbell: use the forwarder's")
  const port = { otherwise: 8790, min: 0, max: 65_535 }
  const answers = secret !== null || text(env, 'MILLRACE_DOORBELL_PORT') !== null
  return {
    secret,
    url,
    port: answers ? wholeNumber(env, 'MILLRACE_DOORBELL_PORT', port) : null,
    host: text(env, 'MILLRACE_DOORBELL_HOST') ?? '127.0.0.1',
  }
}

/** It has to be too long to guess. */
function doorbellSecret(env: Environment): string | null {
  const name = 'MILLRACE_DOORBELL_SECRET'
  const value = exactText(env, name)
  if (value !== null && !/^[\x21-\x7e]{24,256}$/.test(value))
    refuseKey(
      name,
      value,
      'must have 24 to 256 printable ASCII characters without spaces (openssl rand -hex 24)',
    )
  if (value !== null && isGuessable(value))
    refuse(name, 'is too easy to guess: use a random one (openssl rand -hex 24)')
  return value
}

function httpUrl(env: Environment, name: string): string | null {
  const value = pastedUrl(text(env, name) ?? '') || null
  if (value === null) return null
  const { protocol, username, password } = parseUrl(value) ?? new URL('invalid:')
  if (protocol !== 'http:' && protocol !== 'https:') refuse(name, 'must be an http or https address')
  if (username !== '' || password !== '') refuse(name, 'must not contain a user or password')
  return value
}

function origin(value: string): string {
  const url = parseUrl(pastedUrl(value)) ?? null
  if (url !== null && url.href === `${url.origin}/`) return url.origin
  return refuse('MILLRACE_ALLOWED_ORIGINS', 'must hold origins such as https://app.example.com')
}

function text(env: Environment, name: string): string | null {
  const value = exactText(env, name) ?? ''
  // a bundle of certificates can have comments, a folder any name, and PGHOST may only be meant for other tools
  if (!['MILLRACE_DATABASE_CA', 'MILLRACE_DATA_DIR', 'PGHOST'].includes(name)) assertLoaded(name, value)
  return unquoted(value) || null
}

/** Keys keep their quotes: secrets may have been encrypted with them. */
function exactText(env: Environment, name: string): string | null {
  const value = env[name]
  // Wrangler's `vars` keep the types of TOML and JSON
  const isPlain = ['string', 'number', 'boolean'].includes(typeof value)
  return (isPlain && String(value).trim()) || null
}

function environmentName(env: Environment, name: string): string | null {
  const value = text(env, name)
  if (value !== null && !isEnvironmentName(value)) refuse(name, environmentNameRule)
  return value
}

function targets(env: Environment): string[] {
  const value = text(env, 'MILLRACE_ALLOWED_TARGETS')
  return value === null ? [] : parseAllowedTargets(value)
}

function egressProxyOf(env: Environment): string | null {
  const name = 'MILLRACE_EGRESS_PROXY'
  const value = text(env, name)
  if (value !== null) readEgressProxy(value, name)
  return value
}

function databaseUrl(env: Environment, name: string): string | null {
  const value = text(env, name)
  return value && readAddress(value, (problem) => refuse(name, problem))
}

function certificates(env: Environment, name: string): string | null {
  const value = text(env, name)
  return value && readCertificates(value, (problem) => refuse(name, problem))
}

function oneOf<Choice extends string>(
  env: Environment,
  name: string,
  choices: readonly [Choice, ...Choice[]],
): Choice {
  const value = text(env, name)
  if (value === null) return choices[0]
  return (
    choices.find((choice) => choice === value.toLowerCase()) ??
    refuse(name, `must be one of: ${choices.join(', ')}`)
  )
}

/** Anyone who guesses this key has full access. */
function secretKey(env: Environment, name: string): string | null {
  const value = exactText(env, name)
  if (value !== null && value.length < 16)
    refuseKey(name, value, `must have at least 16 characters: ${keyAdvice}`)
  if (value !== null && isGuessable(value)) refuse(name, `is too easy to guess: ${keyAdvice}`)
  return value
}

function refuseKey(name: string, value: string, problem: string): never {
  return refuse(name, loaderMistakeIn(value) ?? `${problem}. ${mayBeCut}`)
}

const placeholders = /change.?me|password|secret|example|placeholder/g
const rows = 'qwertyuiop asdfghjkl zxcvbnm 01234567890 abcdefghijklmnopqrstuvwxyz'

/**
 * Whether a key has fewer than 8 different characters. Placeholders don't count, nor do characters that follow the
 * previous one on the keyboard or in the alphabet.
 */
function isGuessable(value: string): boolean {
  const rest = value.toLowerCase().replace(placeholders, '')
  const own = Array.from(rest, (char, at) =>
    at > 0 && rows.includes(rest.charAt(at - 1) + char) ? '' : char,
  )
  return new Set(own.filter(Boolean)).size < 8
}

/** Parses a list separated by commas, spaces or line breaks. In Wrangler's `vars`, it can be an array. */
function list(env: Environment, name: string): string[] {
  const value = env[name]
  return (Array.isArray(value) ? value.join() : (text(env, name) ?? '')).split(/[\s,]+/).filter(Boolean)
}

/** Only commas separate them, because a key can contain spaces. */
function previousKeys(env: Environment): string[] {
  return (exactText(env, 'MILLRACE_PREVIOUS_ENCRYPTION_KEYS') ?? '')
    .split(',')
    .map((entry) => entry.trim())
    .filter(Boolean)
}

function flag(env: Environment, name: string, otherwise: boolean): boolean {
  const value = text(env, name)?.toLowerCase()
  if (value === undefined) return otherwise
  if (['1', 'true', 'on', 'yes'].includes(value)) return true
  if (['0', 'false', 'off', 'no'].includes(value)) return false
  return refuse(name, 'must be 1 or 0')
}

export function wholeNumber(
  env: Environment,
  name: string,
  { otherwise, min, max }: { otherwise: number; min: number; max: number },
): number {
  const value = text(env, name)
  if (value === null) return otherwise
  const number = Number(value)
  // digits only, because Number also accepts `0x10` and `1e3`
  if (!/^\d{1,15}$/.test(value) || number < min || number > max)
    refuse(name, `must be a number from ${min} to ${max}`)
  return number
}

function readLease(env: Environment): Pick<Settings, 'leaseMs' | 'hasShortLease'> {
  const otherwise = 30_000
  const range = { otherwise, min: 1_000, max: 600_000 }
  const value = text(env, 'MILLRACE_LEASE_MS')
  if (value?.toLowerCase() === 'auto') return { leaseMs: otherwise, hasShortLease: true }
  if (value !== null && /\D/.test(value))
    refuse('MILLRACE_LEASE_MS', `must be a number from ${range.min} to ${range.max}, or auto`)
  return { leaseMs: wholeNumber(env, 'MILLRACE_LEASE_MS', range) }
}
