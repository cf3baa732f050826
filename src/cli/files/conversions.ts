// What a refusal says to do with another system's file.
import { isObject } from '../../base/json/is-object.ts'

export const fromWorkbook: string =
  '. Unpack an archive. Save a workbook as "CSV UTF-8", or convert it with `xlsx2csv FILE > hooks.csv`'
export const fromDatabase: string =
  "export a table in psql with `\\copy (…) to 'file' csv header`, or as JSON with `psql -At`"

/** How to take the list out of an API's response; empty if the value has none. */
export function toList(value: unknown): string {
  const [name] = listIn(value)
  return name === undefined
    ? ''
    : `. It has its list inside "${name}"${withJq(`.${name}[]`)}${otherPages(value)}`
}

/** How to make events of another system's messages or jobs, also inside a response; empty if they have other fields. */
export function toEvents(value: unknown): string {
  const [name, first] = listIn(value)
  const own = eventOf(value)
  const filter = own ?? eventOf(first)
  if (filter === undefined) return toList(value)
  return `. It has the fields of another system${withJq(own ?? `.${name}[] | ${filter}`)}${own ? '' : otherPages(value)}`
}

/** Converting only the first page would leave out the rest, and nothing would show it. */
function otherPages(response: unknown): string {
  const follow = Object.entries(response as object).some(([name, value]) =>
    name === 'done'
      ? value === false
      : value && /^(?:has_?more|next(?:_?(?:cursor|page|token))*)$/i.test(name),
  )
  return follow ? '. It says that more pages follow: append them to the file first' : ''
}

/** Svix's messages; the jobs of pg-boss and BullMQ, and the events of Inngest. */
function eventOf(value: unknown): string | undefined {
  if (!isObject(value) || 'type' in value) return undefined
  if ('eventType' in value && 'payload' in value) return '{type: .eventType, data: .payload}'
  return 'name' in value && 'data' in value ? '{type: .name, data}' : undefined
}

/** The name goes into a command, so it has to be a plain word. */
function listIn(value: unknown): [name?: string, first?: unknown] {
  for (const [name, list] of Object.entries(isObject(value) ? value : {}))
    if (/^[a-z_]\w*$/i.test(name) && Array.isArray(list) && isObject(list[0])) return [name, list[0]]
  return []
}

/** Older versions of jq round long numbers. The first filter takes both an array and a value on each line. */
export function withJq(filter: string): string {
  return `: convert it with jq 1.7 or newer, \`jq -c '(arrays[], objects) | ${filter}' FILE\``
}
