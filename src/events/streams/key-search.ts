import { sql, type SQL } from 'drizzle-orm'
import { assertLabel } from '../../base/names/labels.ts'

/**
 * Spaces and punctuation. They are listed, because Postgres's own classes depend on the database's locale. The pattern has
 * escapes, because an encoding may lack the characters. Windows's encodings have their dashes and quotes from 0x80 on.
 */
const separator = '[ -/:-@\\[-`{-~\\u0080-\\u00bf\\u2000-\\u206f\\u3000-\\u3003]'
/** Postgres keeps only 32 compiled patterns, and would compile more than that again for each event. */
const maxWords = 16

type Searched = Record<'key' | 'type' | 'tenant', string | null>

interface Patterns {
  text: string
  ending: string | null
  /** Like `ending`, but only after punctuation. */
  wholeEnding: string | null
  words: string[]
}

/** A text with spaces in place of the tabs, line breaks and invisible marks that come along when it is pasted. */
export function pastedText(text: string): string {
  return text.replace(/[\t-\r\u2000-\u200b\u200e\u200f\u2028-\u202f\u2060\ufeff]/g, ' ')
}

/** The `no.` of `order no. 1042`, which keys don't have. */
const numberSign =
  /(?<![^\s([])(?:n[or]|num|number|id|n[\u00b0\u00ba]|\u2116)(?:[.:#]*\s+(?=\S*\d)|\.(?=\d))/gi

/**
 * The one rule by which people find events, as patterns that JavaScript and Postgres read alike. One of the text's words has to
 * end the key, and the others have to be in the key, the type or the tenant. Their order, case and punctuation don't matter, and
 * a number is a word of its own. So `#1042` and `order no. 1042 Acme` find `order_1042` and `ORDER1042`, but not `order_11042`.
 */
function patternsOf(given: string): Patterns {
  const text = typeof given === 'string' ? pastedText(given) : given
  assertLabel(text, 'search', 256)
  const words = text
    .replace(numberSign, '')
    .split(/\s/)
    .map((word) => word.split(new RegExp(`${separator}|(?<=\\d)(?=\\D)|(?<=\\D)(?=\\d)`)).filter(Boolean))
    .filter((parts) => parts.length > 0)
    .slice(-maxWords)
  const endingOf = (start?: string): string | null =>
    words.length === 0
      ? null
      : `(?:${[...new Set(words.map((parts) => wordPattern(parts, start)))].join('|')})${separator}*$`
  const anywhere = words.map((parts) => `${wordPattern(parts)}(?:$|${beside(parts.at(-1)!)})`)
  return {
    text,
    ending: endingOf(),
    wholeEnding: endingOf(separator),
    words: words.length > 1 ? [...new Set(anywhere)] : [],
  }
}

/** Between a number and letters, a key may have punctuation or not. */
function wordPattern(parts: string[], start = beside(parts[0]!)): string {
  const before = (part: string, at: number): string =>
    at === 0 ? `(?:^|${start})` : separator + (isNumber(part) === isNumber(parts[at - 1]!) ? '+' : '*')
  return parts.map((part, at) => before(part, at) + inAnyCase(part)).join('')
}

/** A character that doesn't continue this part of a word. */
function beside(part: string): string {
  return isNumber(part) ? '[^0-9]' : `[0-9]|${separator}`
}

function isNumber(part: string): boolean {
  return /^\d/.test(part)
}

/** Nothing needs escaping: each character with a meaning in a pattern is a separator. */
function inAnyCase(letters: string): string {
  return Array.from(letters, (letter) => {
    const forms = [letter, letter.toLowerCase(), letter.toUpperCase()]
    const single = forms.filter((form) => form.length === letter.length)
    if (letter < '\x7f') return `[${single.join('')}]`
    // In SQL_ASCII, brackets only match one byte. LATIN1 has the small form of U+0178, but not that letter.
    return `(?:${[...new Set(single)].join('|').replace(/\u0178/, '\\u0178')})`
  }).join('')
}

/** Tests events against what a person has typed. @throws INVALID_INPUT */
export function searchMatcher(typed: string): (event: Searched) => boolean {
  const { text, ending, words } = patternsOf(typed)
  const end = ending === null ? null : new RegExp(ending, 'u')
  const wanted = words.map((word) => new RegExp(word, 'u'))
  return ({ key, type, tenant }) =>
    key === text ||
    (key !== null &&
      end !== null &&
      end.test(key) &&
      wanted.every((word) => word.test([key, type, tenant].join(' '))))
}

/** {@link searchMatcher} as an SQL condition. @param event the alias of the event's row */
export function matchesSearch(event: SQL, typed: string): SQL {
  const { text, ending, words } = patternsOf(typed)
  const wanted = words.map(
    (word) => sql` and concat_ws(' ', ${event}.key, ${event}.type, ${event}.tenant) ~ ${word}::text`,
  )
  return sql`(${event}.key = ${text}::text or ${event}.key ~ ${ending}::text${sql.join(wanted)})`
}

/** How well a matching event fits, in SQL: 0 is best. Many random ids end in `a7`, and would otherwise hide `order_7`. */
export function searchRank(event: SQL, typed: string): SQL {
  const { text, wholeEnding } = patternsOf(typed)
  return sql`case when ${event}.key = ${text}::text then 0 when ${event}.key ~ ${wholeEnding}::text then 1 else 2 end`
}
