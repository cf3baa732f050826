import { invalidInput } from './millrace-error.ts'

/** The option in which a list takes the `next` of its previous page. */
export type NextOption = 'after' | 'before' | 'cursor'

/**
 * Rejects a `next` in the option that other lists take it in. It would be ignored, and a loop would get the first page for ever.
 *
 * @throws INVALID_INPUT; `details.field` names the option
 */
export function assertNextIn(option: NextOption, range: unknown): void {
  const given = (range ?? {}) as Record<string, unknown>
  if (given[option] !== undefined) return
  for (const name of ['after', 'cursor'])
    if (['string', 'number'].includes(typeof given[name]))
      throw invalidInput(name, `is not known here: pass the previous page's \`next\` as \`${option}\``)
}
