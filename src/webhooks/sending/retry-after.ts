/** The longest delay that a receiver may ask for: one day, in seconds. */
export const maxRetryAfterSeconds = 86_400

const dayName = /\b(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]{0,6},? /g
/** The oldest form of an HTTP date, whose zone is GMT without saying so. */
const asctime = /^([A-Z]{3}) ([ \d]\d) (\S+) (\d{4})$/
/**
 * A day, a time and a zone. `Date.parse` would also take `-5` for a date, or use the host's zone. Other names of zones are
 * left out, because many are ambiguous: CST is in Chicago and in China.
 */
const dateForm =
  /^(?:( ?\d\d?)[ -][A-Z]{3}[ -](?:\d\d){1,2} |\d{4}-\d\d-(\d\d)T)(?:[01]\d|2[0-3])(?::[0-5]\d){2}(?:\.\d+)? ?(GMT|UTC|Z|[+-][01]\d(?::?[0-5]\d)?)$/

/**
 * The delay that a `Retry-After` header asks for, in whole seconds, rounded up, at most
 * a day; 0 for a time that has passed. Null when the header is missing or not usable.
 * Reads RFC 9110 (sections 10.2.3 and 5.6.7), and the other forms in docs/reference/deliveries.md.
 */
export function parseRetryAfter(value: string | null, now: Date): number | null {
  if (value === null) return null
  // without the days' names, a comma can only separate the values of a repeated header
  const texts = value.toUpperCase().replaceAll(dayName, '').split(',', 10)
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
  const dateMs = parseDate(text)
  return dateMs === null ? parseDuration(text) : until(dateMs)
}

/** The seconds in a duration as Go prints it, such as `1m30s` or `370ms`. */
function parseDuration(text: string): number | null {
  const match = /^(?=\d)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)(M?S))?$/.exec(text)
  if (match === null) return null
  const [, hours = 0, minutes = 0, rest = 0, unit] = match
  return Number(hours) * 3600 + Number(minutes) * 60 + Number(rest) / (unit === 'MS' ? 1000 : 1)
}

function parseDate(text: string): number | null {
  const [date, httpDay, isoDay, zone] = dateForm.exec(text.replace(asctime, '$2 $1 $4 $3 GMT')) ?? []
  if (date === undefined) return null
  // with a space for the T, an offset needs no minutes
  const local = date.slice(0, -zone!.length).replace(/(?<=\d)T/, ' ')
  // `Date` turns the 30th of February into the second of March
  const exists = new Date(`${local} GMT`).getUTCDate() === Number(httpDay ?? isoDay)
  return exists ? Date.parse(`${local} ${zone}`) : null
}
