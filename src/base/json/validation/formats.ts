import { parseUrl } from '../../errors/parse-url.ts'
import type { Spend } from './check.ts'

type FormatCheck = (text: string, spend: Spend) => boolean

/**
 * The formats that are checked; JSON Schema treats all others as remarks. Each check takes linear time for any
 * text, or spends the rest. They accept what Zod, Valibot and ArkType accept for the types that they give these formats.
 */
const formats: Record<string, FormatCheck> = {
  date: isDate,
  time: isTime,
  'date-time': (text) => /^.{10}[t ]/i.test(text) && isDate(text.slice(0, 10)) && isTime(text.slice(11)),
  email: (text) => isAddress(text) && isHostname(text.slice(text.indexOf('@') + 1)),
  hostname: isHostname,
  ipv4: (text) => /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/.test(text),
  ipv6: (text, spend) =>
    /^[\da-f:.]{2,45}(?:%[\w.]+)?$/i.test(text) && isUrl(`http://[${text.split('%')[0]}]/`, spend),
  uri: isUrl,
  uuid: (text) => /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text),
}

/** Beside a pattern for the whole text, which says more exactly what forms there are. */
const withPattern: Record<string, FormatCheck> = {
  ...formats,
  'date-time': (text, spend) =>
    /^.{10}t\d\d:\d\d:\d\d(?:\.\d+)?(?:z|[+-]\d\d:\d\d)$/i.test(text)
      ? formats['date-time']!(text, spend)
      : /^[+-]?\d{4}/.test(text),
  email: isAddress,
  hostname: (text) => isHostname(text.replace(/\.$/, '')),
}

/** The check of a format; undefined: it is only a remark. @param pattern of the same schema */
export function formatCheck(name: string, pattern: unknown): FormatCheck | undefined {
  const isExact = typeof pattern === 'string' && pattern.startsWith('^') && pattern.endsWith('$')
  return Object.hasOwn(formats, name) ? (isExact ? withPattern : formats)[name] : undefined
}

/** What is wrong with a text that fails the check of its format. */
export function formatProblem(name: string, text: string): string {
  const lacksZone = name.endsWith('time') && formats[name]!(`${text}Z`, () => {})
  return `must be a valid ${name}${lacksZone ? ': add a time zone, such as Z or +01:00' : ''}`
}

function isUrl(text: string, spend: Spend): boolean {
  // these need no parser, whose steps would use up the budget of an ordinary batch: inline data, and a relative link
  if (/^data:\w/i.test(text)) return true
  spend(10 + text.length / 2)
  const joined = text.replace(/[\t\n\r]+/g, '')
  if (!/^[^!-~]*[a-z][a-z\d+.-]*:/i.test(joined)) return false
  // these schemes convert their host to Punycode, in quadratic time
  const host = /^\W*(?:https?|wss?|ftp|file):[/\\]*([^/?#]*)/i.exec(joined)?.[1] ?? ''
  spend(host.length ** 2 / 32)
  if (parseUrl(text) !== undefined) return true
  // the parser has thrown an error
  spend(300)
  return false
}

function isAddress(text: string): boolean {
  return /^[^\s@"(),:;<>[\\\]]+@[^\s@]+$/.test(text)
}

function isDate(text: string): boolean {
  if (!/^\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12]\d|3[01])$/.test(text)) return false
  if (text.endsWith('-02-29')) return isLeap(Number(text.slice(0, 4)))
  return !/-(?:02-3.|0[469]-31|11-31)$/.test(text)
}

function isLeap(year: number): boolean {
  return year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0)
}

function isTime(text: string): boolean {
  return /^(?:[01]\d|2[0-3]):[0-5]\d(?::(?:[0-5]\d|60)(?:\.\d+)?(?:Z| ?[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?))?$/i.test(
    text,
  )
}

function isHostname(text: string): boolean {
  return text.length < 254 && /^(?:[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?(?:\.(?!$)|$))+$/i.test(text)
}
