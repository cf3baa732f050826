import { tokens } from './statement-text.ts'

/** Keywords and types that a parenthesis can follow, and the built-in functions that reads usually have. */
const harmless = new RegExp(
  `^(${`select from join where and or not on using as in any all some exists values distinct over filter group by when then else
    lateral union row array cast numeric decimal varchar char timestamp timestamptz
    count sum avg min max every bool_(and|or) (array|string)_agg stddev variance percentile_(cont|disc)
    row_number rank dense_rank ntile lag lead (first|last)_value coalesce nullif greatest least
    to_(jsonb?|char|date|number|timestamp|tsvector|tsquery) (row|array)_to_json
    jsonb?_(agg|object_agg|build_array|build_object|array_length|array_elements(_text)?|each(_text)?|extract_path(_text)?|typeof)
    lower upper length char_length concat concat_ws substring substr position left right [blr]?trim replace split_part format md5 encode decode
    abs round floor ceil trunc mod power sqrt random gen_random_uuid now clock_timestamp age extract date date_(trunc|part)
    unnest cardinality array_(length|position|to_string) string_to_array generate_series current_setting pg_sleep`.replaceAll(
    /\s+/g,
    '|',
  )})$`,
)

/**
 * Whether a rollback may undo something of a statement. Only its text can tell, so all that we don't know counts as a write, such
 * as a call of an app's own function.
 */
export function mayWrite(text: unknown): boolean {
  if (typeof text !== 'string') return true
  const found = [...text.toLowerCase().matchAll(tokens)].filter(([token]) => !/^[-/]/.test(token))
  if (!/^(select|with|show)$/.test(found.find(([token]) => token !== '(')?.[0] ?? '')) return true
  return found.some(({ 0: token, index, input }, at) => {
    const before = found[at - 1]?.[0] ?? ''
    const isQualified = input[index - 1] === '.'
    // `for update` only locks
    if (/^(into|delete|update)$/.test(token)) return !isQualified && !/^(for|key)$/.test(before)
    if (input[index + token.length] !== '(' || !/^[\w"]/.test(token)) return false
    return !harmless.test(token) || (isQualified && before !== 'pg_catalog')
  })
}
