// Other services allow `user:password@` in the URL of an endpoint.
import { unescape } from 'node:querystring'

/** Moves the credentials of a URL into the value of an Authorization header, as HTTP clients do. */
export function splitCredentials(text: string): { url: string; authorization?: string } {
  const [start, scheme, credentials] = /^(https?:\/\/)([^/?#\\]+)@/i.exec(text) ?? []
  if (start === undefined || credentials === undefined) return { url: text }
  const url = scheme + text.slice(start.length)
  // it is unclear where the password ends, and a URL with credentials is refused
  if (url.includes('@')) return { url: text }
  const pair = unescape(credentials.includes(':') ? credentials : `${credentials}:`)
  return { url, authorization: `Basic ${Buffer.from(pair).toString('base64')}` }
}

/** A URL without what could be credentials, even if it is invalid or its password has an unescaped `/`. */
export function shownUrl(text: string): string {
  const scheme = /^https?:\/\//i.exec(text)?.[0] ?? ''
  const at = text.lastIndexOf('@')
  const before = text.slice(scheme.length, at)
  const isPath = /^[^@/]*\//.test(before) && !before.includes(':')
  return at < 0 || isPath ? text : `${scheme}***${text.slice(at)}`
}
