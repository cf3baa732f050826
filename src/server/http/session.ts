import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { sessionHours } from '../../admin/keys/stored-sessions.ts'
import { pathOfPublicUrl } from './base-path.ts'
import { sign, verifiedText } from './signature.ts'
import { parseUrl } from '../../base/errors/parse-url.ts'

const sessionMs = sessionHours * 3_600_000

/** Where the app is, for itself and for browsers. */
interface Site {
  basePath?: string | undefined
  publicUrl?: string | null | undefined
}

/**
 * What sessions need. Each is signed with the root key, and a new root key ends all of them.
 */
export interface SessionRules extends Site {
  rootKey: string
  /** Epoch milliseconds. */
  now: number
}

/** The owner of a session: whoever has the root key, or the API key with this hash. */
export type Subject = 'root' | (string & {})

/** What a session's cookie says. */
export interface Session {
  subject: Subject
  /** That of its row: see src/admin/keys/stored-sessions.ts. */
  hash: string
}

/**
 * The sessions of a request that haven't expired: one for each name of the cookie. The caller has to check that their
 * rows and keys still exist.
 *
 * @throws FORBIDDEN if a page on another origin uses it
 */
export async function readSessions(c: Context, rules: SessionRules): Promise<Session[]> {
  const sessions: Session[] = []
  for (const name of cookieNames(c, rules)) {
    const value = await verifiedText(getCookie(c, name) ?? '', 'session', rules.rootKey)
    const [until, subject, hash] = value?.split('.') ?? []
    if (subject === undefined || hash === undefined || Number(until) <= rules.now) continue
    assertOwnPage(c, rules)
    assertReadByOwnPage(c, rules)
    sessions.push({ subject, hash })
  }
  return sessions
}

/** Creates a session in the browser. Other routes of an app that mounts the API don't get its cookie. */
export async function beginSession(
  c: Context,
  { subject, hash }: Session,
  rules: SessionRules,
): Promise<void> {
  const { rootKey, now } = rules
  const name = cookieName(isFromPublicPage(c, rules) ? rules.publicUrl! : c.req.url)
  // one of the other name would be read first
  for (const other of cookieNames(c, rules))
    if (other !== name && getCookie(c, other) !== undefined)
      deleteCookie(c, other, { path: cookiePath(c, rules), secure: isSecure(c, rules) })
  setCookie(c, name, await sign(`${now + sessionMs}.${subject}.${hash}`, 'session', rootKey), {
    path: cookiePath(c, rules),
    httpOnly: true,
    sameSite: 'Strict',
    secure: isSecure(c, rules),
    maxAge: sessionMs / 1000,
  })
}

/** Ends the session in the browser. */
export function endSession(c: Context, site: Site): void {
  for (const path of new Set([cookiePath(c, site), site.basePath || '/']))
    for (const name of cookieNames(c, site)) deleteCookie(c, name, { path, secure: isSecure(c, site) })
}

/**
 * A code for a login link with full access. It is valid until the given time, or until the root key changes.
 */
export function createLoginCode(rootKey: string, until: number): Promise<string> {
  return sign(String(until), 'login', rootKey)
}

/** Whether a login code is valid. */
export async function isLoginCode(code: string, { rootKey, now }: SessionRules): Promise<boolean> {
  return Number(await verifiedText(code, 'login', rootKey)) > now
}

/**
 * Rejects changes by pages on other origins. SameSite=Strict isn't enough, because another port on this host counts
 * as the same site.
 *
 * @throws FORBIDDEN
 */
export function assertOwnPage(c: Context, rules: Site): void {
  if (c.req.method === 'GET' || c.req.method === 'HEAD') return
  const site = c.req.header('sec-fetch-site')
  // without https or localhost, browsers don't send that header, but they always send the origin
  if (site === undefined ? isFromOwnOrigin(c, rules) : site === 'same-origin') return
  const remedy =
    c.req.header('origin') === undefined
      ? 'the request has no Origin header, and programs need an API key'
      : 'behind a proxy, set MILLRACE_PUBLIC_URL'
  const advice = site === undefined ? `: ${remedy}` : ''
  throw new MillraceError('FORBIDDEN', `only pages on this server can use a session${advice}`)
}

/**
 * Rejects reads by pages on other origins. Browsers would hide the response, but not if the app around Millrace allows
 * those origins, or if its login needs no cookie.
 *
 * @throws FORBIDDEN
 */
export function assertReadByOwnPage(c: Context, rules: Site): void {
  const site = c.req.header('sec-fetch-site')
  if (site === 'same-origin' || site === 'none') return
  if (site === undefined && (c.req.header('origin') === undefined || isFromOwnOrigin(c, rules))) return
  throw new MillraceError('FORBIDDEN', 'only pages on this server can use a session')
}

/** Whether the request's `Origin` is this host, or the public one, whose name a proxy may have replaced. */
export function isFromOwnOrigin(c: Context, site: Site): boolean {
  return hostOf(c.req.header('origin')) === hostOf(c.req.url) || isFromPublicPage(c, site)
}

function isFromPublicPage(c: Context, { publicUrl }: Site): boolean {
  const origin = parseUrl(publicUrl ?? '')?.origin
  return origin !== undefined && c.req.header('origin') === origin
}

/** The console says which path it has, because one host may offer both. */
function cookiePath(c: Context, site: Site): string {
  const url = parseUrl(site.publicUrl ?? '')
  const ofPage = c.req.header('millrace-console-path')
  const publicPath = url && (pathOfPublicUrl(url) || '/')
  const isPublic = ofPage === undefined ? isFromPublicPage(c, site) : ofPage === publicPath
  return (isPublic ? publicPath : site.basePath) || '/'
}

function isSecure(c: Context, site: Site): boolean {
  return isHttps(c) || (isFromPublicPage(c, site) && c.req.header('origin')!.startsWith('https:'))
}

/** The host and port of a URL or an origin; undefined: it is invalid. */
function hostOf(url: string | undefined): string | undefined {
  return parseUrl(url ?? '')?.host
}

/** Cookies don't depend on the port, but two servers on one machine need separate sessions. */
function cookieName(url: string): string {
  return `millrace_session${new URL(url).port}`
}

/** A proxy may pass the requests of one session to several ports. */
function cookieNames(c: Context, { publicUrl }: Site): Set<string> {
  return new Set([cookieName(c.req.url), cookieName(parseUrl(publicUrl ?? '')?.href ?? c.req.url)])
}

/**
 * Behind a proxy, the app itself gets http requests. If a client lies in these headers, it only affects its own
 * cookie.
 */
export function isHttps(c: Context): boolean {
  // each further proxy may add its own protocol
  return c.req.url.startsWith('https:') || /^https\b/i.test(c.req.header('x-forwarded-proto') ?? '')
}
