// For options that can't use `assertFields`, because correct programs pass objects with more fields than a call reads.
import type { Warner } from './misspelled-tenant.ts'

/** The fields of an option. One with fields of its own has them as its value. */
export interface Fields {
  readonly [name: string]: true | Fields
}

const warned = new WeakMap<Warner, Set<string>>()

/**
 * Warns of unknown fields at any depth, once for each log, call and path.
 *
 * @param at the path of `options`
 */
export function warnOfUnknown(
  log: Warner,
  call: string,
  options: object | undefined,
  known: Fields,
  at = '',
): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value === undefined || Object.hasOwn(known, name)) continue
    const advice = at === '' ? '' : `: use ${Object.keys(known).join(', ')}`
    warnOnce(log, at + name, `${call} ignores the unknown option "${at}${name}"${advice}`)
  }
  warnOfNested(log, call, options, known, at)
}

/** The same for what is inside the options that `known` describes. It leaves others alone. Any value may be a list. */
export function warnOfNested(log: Warner, call: string, given: unknown, known: Fields, at = ''): void {
  if (Array.isArray(given)) return given.forEach((item) => warnOfNested(log, call, item, known, at))
  for (const name in known) {
    const fields = known[name]!
    const value = (given as Record<string, unknown> | null | undefined)?.[name]
    if (fields === true || value === undefined || value === null) continue
    const option = at + name
    for (const item of [value].flat())
      if (typeof item === 'object') warnOfUnknown(log, call, item, fields, `${option}.`)
      else
        warnOnce(
          log,
          option,
          `${call} ignores the option "${option}": it takes { ${Object.keys(fields).join(', ')} }`,
        )
  }
}

/** The option in which a list takes the `next` of its previous page. */
export type NextOption = 'after' | 'before' | 'cursor'

/** Warns once of a `next` in the option that other lists take it in. A loop would get the first page for ever. */
export function warnOfMisplacedNext(log: Warner, option: NextOption, range: unknown): void {
  const given = (range ?? {}) as Record<string, unknown>
  if (given[option] !== undefined) return
  for (const name of ['after', 'cursor'])
    if (['string', 'number'].includes(typeof given[name]))
      warnOnce(log, name, `a list ignores "${name}" and starts over: pass its \`next\` as "${option}"`)
}

export function warnOnce(log: Warner, option: string, text: string): void {
  const texts = warned.get(log) ?? new Set<string>()
  if (!texts.has(text)) log.warn({ option }, text)
  warned.set(log, texts.add(text))
}
