// `contains`. An index of inputs would slow down every send. So a page takes the next runs of its list and reads their inputs
// until it is full or has read enough, and the next page continues there.
import { sql } from 'drizzle-orm'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { assertLabel } from '../../../base/names/labels.ts'
import { bigintArray } from '../../../postgres/db/array-literal.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { joinRun, runInput, type FoundRuns } from './run-rows.ts'

/** A page ends after this many runs, or with the run at which their inputs reach this size, uncompressed. */
const maxRuns = 1_000
export const maxInputBytes: number = 4 * 1024 * 1024

/**
 * Finds a page of a list's runs whose input contains a text. One more statement than `find`.
 *
 * @param find finds the list's next runs
 * @throws INVALID_INPUT
 */
export async function searchInputs(
  on: Executor,
  { contains, limit = shortPage.default }: { contains?: string | undefined; limit?: number | undefined },
  find: (limit: number) => Promise<FoundRuns>,
): Promise<FoundRuns> {
  if (contains === undefined) return find(limit)
  const text = contains.replace(/[\t-\r]/g, ' ')
  assertLabel(text, 'contains', 256)
  const found = await find(maxRuns)
  // Postgres computes `checked` only as far as it is read, and `offset 0` keeps it from decompressing an input twice
  const rows = await runQuery<{ place: number; matches: boolean; stops: boolean }>(
    on,
    sql`with checked as materialized (
        select c.place, c.matches,
          count(*) filter (where c.matches) over w = ${limit}::bigint or sum(c.bytes) over w >= ${maxInputBytes}::bigint as stops
        from (select i.place::integer, i.input ~ ${patternOf(text)}::text as matches, octet_length(i.input) as bytes from (
          select p.place, case when r.hook_of is null then ${runInput(on)}::text end as input
          from unnest(${bigintArray(found.page.map(({ id }) => id))}) with ordinality p (id, place) ${joinRun(on, sql`p.id`)}
          offset 0) i offset 0) c
        window w as (rows unbounded preceding))
      select * from (select * from checked limit (select c.place from checked c where c.stops limit 1)) c
      where c.matches or c.stops order by c.place`,
  )
  const stop = rows.find(({ stops, place }) => stops && place < found.page.length)
  return {
    ...found,
    page: rows.filter(({ matches }) => matches).map(({ place }) => found.page[place - 1]!),
    next: stop === undefined ? found.next : found.page[stop.place - 1]!.cursor,
  }
}

/**
 * A regular expression for a text in JSON, in either case and however its sender has escaped it. Casts to `jsonb` refuse some
 * inputs, and `lower` depends on the database's locale.
 */
function patternOf(text: string): string {
  const spellings = (character: string): string[] => [
    // a backslash makes punctuation literal
    character.replace(/[!-/:-@[-`{-~]/, '\\$&'),
    ...('"\\/'.includes(character) ? [`\\\\\\${character}`] : []),
    character.replace(/[^]/g, (unit) => {
      const hex = unit.charCodeAt(0).toString(16).padStart(4, '0')
      return `\\\\u${hex.replace(/[a-f]/g, (digit) => `[${digit}${digit.toUpperCase()}]`)}`
    }),
  ]
  const literal = (part: string): string =>
    Array.from(part, (character) => {
      const cases = new Set([character, character.toLowerCase(), character.toUpperCase()])
      return `(?:${[...cases].flatMap(spellings).join('|')})`
    }).join('')
  // the console, Python and `jsonb` write a space after a field's name, and JavaScript doesn't
  return text
    .split(/": ?/)
    .map(literal)
    .join(`${literal('":')} ?`)
}
