const whole = new Intl.NumberFormat('en')

/** `12,345`. */
export function count(value: number): string {
  return whole.format(value)
}

/** `12,345`, or `12,345+` if counting has stopped there. */
export function atLeast(value: number, isCapped: boolean): string {
  return `${count(value)}${isCapped ? '+' : ''}`
}

/** A count that goes no further than a limit. */
export function capped(value: number, limit = 10_000): string {
  return atLeast(Math.min(value, limit), value >= limit)
}

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const

/** What fits on a line of a list: of a page in HTML, its text. */
export function firstLine(text: string | null | undefined): string {
  return (text ?? '')
    .slice(0, 2_000)
    .replace(/<(style|script|title)\b[^]*?(?:<\/\1>|$)|<[^>]*>/gi, ' ')
    .replace(/\s+/g, ' ')
    .trim()
    .slice(0, 200)
}

/** The {@link firstLine} of a response, to stand behind its status. Error pages often begin with that status, which is left out. */
export function answerLine(status: number | null | undefined, text: string | null | undefined): string {
  return firstLine(text).replace(/^(\d{3})(?: |$)/, (start, code) => (Number(code) === status ? '' : start))
}

/** The error of a queue's message. It includes a target's response, which may be HTML; a handler's error stays as it is. */
export function errorLine(error: string): string {
  return /^answered \d{3}.*</.test(error) && !locationIn(error) ? firstLine(error).replace(/:$/, '') : error
}

/** `Location: …` from the error of a redirect; otherwise undefined. */
export function locationIn(error: string | null | undefined): string | undefined {
  return /^answered 3\d\d.*?\((Location: .*)\)$/.exec(error ?? '')?.[1]
}

/** How long something takes, in its largest unit: `3 h`, `250 ms`. */
export function span(ms: number): string {
  const [unit, size] = units.find(([, size]) => ms >= size) ?? ['ms', 1]
  return `${count(Math.round(ms / size))} ${unit}`
}

/** A setting in the largest unit that it is a multiple of: `90 min`. */
export function exactSpan(ms: number): string {
  const [unit, size] = units.find(([, size]) => ms % size === 0) ?? ['ms', 1]
  return `${count(ms / size)} ${unit}`
}

/** A setting for a field that takes days: `5`, or `90 min` if it is no whole number of them. */
export function daysText(ms: number | null): string {
  return ms === null ? '' : exactSpan(ms).replace(/,| d$/g, '')
}

const unitWords = [
  [/^(?:y|years?)$/, 365 * 86_400_000],
  [/^(?:w|weeks?)$/, 7 * 86_400_000],
  [/^(?:d|days?)?$/, 86_400_000],
  [/^(?:h|hrs?|hours?)$/, 3_600_000],
  [/^(?:mins?|minutes?)$/, 60_000],
  [/^(?:s|secs?|seconds?)$/, 1_000],
  [/^ms$/, 1],
] as const

/** The milliseconds of a {@link daysText}, or of a time such as `30 days`; NaN: it is something else. */
export function parseDays(text: string): number {
  const [, amount, unit = ''] = /^([\d.]+)\s*([a-z]*)$/.exec(text.toLowerCase()) ?? []
  return Math.round(Number(amount) * (unitWords.find(([words]) => words.test(unit))?.[1] ?? NaN))
}

const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' })
const minutes = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' })
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' })
const date = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' })
const full = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' })

/** A time for a list: the day only where it is not today, and the year only where it is another. */
export function shortTime(at: Date, time = clock): string {
  const now = new Date()
  if (at.toDateString() === now.toDateString()) return time.format(at)
  return `${(at.getFullYear() === now.getFullYear() ? day : date).format(at)}, ${time.format(at)}`
}

/** The same, without seconds. */
export function shortMinute(at: Date): string {
  return shortTime(at, minutes)
}

/** `07:45`. */
export function minuteTime(at: Date): string {
  return minutes.format(at)
}

/** A time with its day and zone. */
export function fullTime(at: Date): string {
  return full.format(at)
}

/** `https://example.com/hooks/1` in the part that tells whose it is, and the rest. */
export function splitUrl(url: string): { host: string; path: string } {
  // older browsers have no `URL.canParse`
  try {
    const { host, pathname, search } = new URL(url)
    return { host, path: pathname === '/' ? '' : `${pathname}${search}` }
  } catch {
    return { host: url, path: '' }
  }
}

/** Such as `Europe/Berlin`. */
export function localTimeZone(): string {
  return full.resolvedOptions().timeZone
}
