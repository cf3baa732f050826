/** The longest delay that a receiver may ask for: one day, in seconds. */
export const maxRetryAfterSeconds = 86_400

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']

const time = String.raw`(?<hour>\d{2}):(?<minute>\d{2}):(?<second>\d{2}(?:\.\d+)?)`
/** Other names are left out, because many are ambiguous: CST is in Chicago and in China. */
const zone = String.raw`(?:gmt|utc|z|(?<sign>[+-])(?<zoneHour>[01]\d):?(?<zoneMinute>[0-5]\d)?)`
const dayName = /\b(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6},? /g

/** The three forms of an HTTP date, without the day's name, and ISO 8601. */
const dateForms = [
  String.raw`(?<day>\d{1,2}) (?<month>[a-z]{3}) (?<year>\d{4}) ${time} ${zone}`,
  String.raw`(?<day>\d{2})-(?<month>[a-z]{3})-(?<year>\d{2}) ${time} ${zone}`,
  String.raw`(?<month>[a-z]{3}) (?<day>[ \d]\d) ${time} (?<year>\d{4})`,
  String.raw`(?<year>\d{4})-(?<month>\d{2})-(?<day>\d{2})t${time}${zone}`,
].map((form) => new RegExp(`^${form}$`))

/**
 * The delay that a `Retry-After` header asks for, in whole seconds, rounded up, at most
 * a day; 0 for a time that has passed. Null when the header is missing or not usable.
 * Reads RFC 9110 (sections 10.2.3 and 5.6.7), and the other forms in docs/reference/deliveries.md.
 */
export function parseRetryAfter(value: string | null, now: Date): number | null {
  if (value === null) return null
  // without the days' names, a comma can only separate the values of a repeated header
  const texts = value.toLowerCase().replaceAll(dayName, '').split(',', 10)
  const delays = texts.map((text) => secondsOf(text.trim(), now)).filter((seconds) => seconds !== null)
  return delays.length === 0 ? null : Math.min(Math.ceil(Math.max(0, ...delays)), maxRetryAfterSeconds)
}

function secondsOf(text: string, now: Date): number | null {
  const until = (timeMs: number): number => (timeMs - now.getTime()) / 1000
  if (/^\d+(?:\.\d+)?$/.test(text)) {
    const number = Number(text)
    // nobody asks for 31 years: that is a Unix time, in seconds or milliseconds
    return number < 1e9 ? number : until(number < 1e12 ? number * 1000 : number)
  }
  const dateMs = parseDate(text, now)
  return dateMs === null ? parseDuration(text) : until(dateMs)
}

/** The seconds in a duration as Go prints it, such as `1m30s` or `370ms`. */
function parseDuration(text: string): number | null {
  const match = /^(?=\d)(?:(\d+)h)?(?:(\d+)m)?(?:(\d+(?:\.\d+)?)(m?s))?$/.exec(text)
  if (match === null) return null
  const [, hours = 0, minutes = 0, rest = 0, unit] = match
  return Number(hours) * 3600 + Number(minutes) * 60 + Number(rest) / (unit === 'ms' ? 1000 : 1)
}

/** Not `Date.parse`, which accepts more, and not the same in every engine. */
function parseDate(text: string, now: Date): number | null {
  const fields = dateForms.map((form) => form.exec(text)?.groups).find((groups) => groups !== undefined)
  if (fields === undefined) return null
  const month = Number(fields.month) ? Number(fields.month) - 1 : months.indexOf(String(fields.month))
  const day = Number(fields.day)
  const [hour, minute, second] = [Number(fields.hour), Number(fields.minute), Number(fields.second)]
  // 60 is a leap second
  if (month === -1 || hour > 23 || minute > 59 || second >= 61) return null
  const year = fullYear(String(fields.year), now)
  const midnight = new Date(Date.UTC(year, month, day))
  const exists = midnight.getUTCMonth() === month && midnight.getUTCDate() === day
  const { sign, zoneHour = 0, zoneMinute = 0 } = fields
  const zoneMinutes = (sign === '-' ? -1 : 1) * (Number(zoneHour) * 60 + Number(zoneMinute))
  return exists ? midnight.getTime() + ((hour * 60 + minute - zoneMinutes) * 60 + second) * 1000 : null
}

/** A two-digit year more than 50 years ahead means the century before. */
function fullYear(digits: string, now: Date): number {
  if (digits.length === 4) return Number(digits)
  const thisYear = now.getUTCFullYear()
  const year = thisYear - (thisYear % 100) + Number(digits)
  return year > thisYear + 50 ? year - 100 : year
}
