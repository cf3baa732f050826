import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { MillraceError } from '../errors/millrace-error.ts'
import { sign, verifiedText } from './signature.ts'
import { parseUrl } from '../errors/parse-url.ts'

/** Long enough to be convenient, and short enough that a forgotten browser doesn't stay logged in forever. */
const sessionMs = 7 * 86_400_000

/**
 * What sessions need. They aren't stored: each is signed with the root key, and a new root key ends all of them.
 */
export interface SessionRules {
  rootKey: string
  /** Epoch milliseconds. */
  now: number
}

/** The owner of a session: whoever has the root key, or the API key with this hash. */
export type Subject = 'root' | (string & {})

/**
 * The owner of the request's session; undefined: it has no valid one. The caller has to check that the key still
 * exists.
 *
 * @throws FORBIDDEN if a page on another origin tries to change something with it
 */
export async function readSession(c: Context, { rootKey, now }: SessionRules): Promise<Subject | undefined> {
  const value = await verifiedText(getCookie(c, cookieName(c)) ?? '', 'session', rootKey)
  const [until, subject] = value?.split('.') ?? []
  if (subject === undefined || Number(until) <= now) return undefined
  assertOwnPage(c)
  return subject
}

/** Creates a session in the browser. Other routes of an app that mounts the API don't get its cookie. */
export async function beginSession(
  c: Context,
  subject: Subject,
  { rootKey, now }: SessionRules,
  basePath = '',
): Promise<void> {
  setCookie(c, cookieName(c), await sign(`${now + sessionMs}.${subject}`, 'session', rootKey), {
    path: basePath || '/',
    httpOnly: true,
    sameSite: 'Strict',
    secure: isHttps(c),
    maxAge: sessionMs / 1000,
  })
}

/** Ends the session in the browser. */
export function endSession(c: Context, basePath = ''): void {
  // earlier releases set the cookie for all paths
  for (const path of new Set([basePath || '/', '/']))
    deleteCookie(c, cookieName(c), { path, secure: isHttps(c) })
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
export function assertOwnPage(c: Context): void {
  if (c.req.method === 'GET' || c.req.method === 'HEAD') return
  const site = c.req.header('sec-fetch-site')
  // without https or localhost, browsers don't send that header, but they always send the origin
  if (site === undefined ? hostOf(c.req.header('origin')) === hostOf(c.req.url) : site === 'same-origin')
    return
  throw new MillraceError('FORBIDDEN', 'only pages on this server can use a session')
}

/** The host and port of a URL or an origin; undefined: it is invalid. */
export function hostOf(url: string | undefined): string | undefined {
  return parseUrl(url ?? '')?.host
}

/** Cookies don't depend on the port, but two servers on one machine need separate sessions. */
function cookieName(c: Context): string {
  return `millrace_session${new URL(c.req.url).port}`
}

/**
 * Behind a proxy, the app itself gets http requests. If a client lies in these headers, it only affects its own
 * cookie.
 */
export function isHttps(c: Context): boolean {
  return c.req.url.startsWith('https:') || c.req.header('x-forwarded-proto') === 'https'
}
