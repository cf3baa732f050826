import { base64 } from '@scure/base'
import type { BasicAuth } from '../../base/api/webhook-auth.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { percentDecoded } from '../../base/errors/parse-url.ts'
import { assertText } from '../../base/names/labels.ts'

/** Cuts `user:password@` out of a URL. With a later `@`, it is unclear where the password ends, so the URL stays as it is. */
export function splitUserinfo(text: string): { url: string; userinfo?: string } {
  const [start = '', scheme = '', userinfo] = /^(https?:\/\/)([^/?#\\]+)@/i.exec(text) ?? []
  const url = scheme + text.slice(start.length)
  return url.includes('@') ? { url: text } : { url, userinfo }
}

/**
 * Reads the `user:password` of a URL. A `%` that starts no escape stands for itself.
 *
 * @throws INVALID_INPUT
 */
export function readUserinfo(userinfo: string, field: string): BasicAuth {
  assertText(userinfo, field, 2048)
  const [username = '', ...rest] = userinfo.split(':').map((part) => {
    const decoded = percentDecoded(part.replace(/%(?![\da-f]{2})/gi, '%25'))
    if (decoded === undefined) throw invalidInput(field, 'has credentials that are not UTF-8: write % as %25')
    return decoded
  })
  return checkedBasicAuth({ type: 'basic', username, password: rest.join(':') }, field)
}

/** Source: RFC 7617, section 2. @throws INVALID_INPUT */
export function checkedBasicAuth(auth: BasicAuth, field: string): BasicAuth {
  if (auth.username.includes(':')) throw invalidInput(field, 'has a colon in the user name')
  if (!/^\P{Cc}+$/u.test(auth.username + auth.password))
    throw invalidInput(field, 'needs a user name or a password, without control characters')
  return auth
}

/** The value of the `authorization` header. */
export function basicHeader({ username, password }: Omit<BasicAuth, 'type'>): string {
  return `Basic ${base64.encode(new TextEncoder().encode(`${username}:${password}`))}`
}
