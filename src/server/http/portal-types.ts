import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { assertTypes, typeMatcher } from '../../events/streams/type-filter.ts'

/** The token has them, and has to fit into a request's header. */
const maxBytes = 3000

/** Checks the `types` of a new portal link. @throws INVALID_INPUT */
export function assertLinkTypes(types: readonly string[]): void {
  assertTypes(types)
  if (isLongerThan(JSON.stringify(types), maxBytes))
    throw invalidInput('types', `has more than ${maxBytes} bytes as JSON: use patterns such as invoice.*`)
}

/** Whether a link with these types shows an entry of a webhook's `types`. It shows a pattern that can match one of them. */
export function showsEntry(linkTypes: readonly string[] | null, entry: string): boolean {
  return linkTypes === null || typeMatcher(linkTypes)(entry) || linkTypes.some(typeMatcher([entry]))
}

/**
 * The `types` to store for a customer's choice. "All events" means the link's types. The webhook gains no other type, and
 * keeps those that the link hides. Null: it has all types, and keeps them.
 *
 * @param stored the webhook's `types`; empty: it is new
 * @throws FORBIDDEN if the choice goes beyond the link's types; INVALID_INPUT
 */
export function typesUnderLink(
  linkTypes: readonly string[],
  given: readonly string[] | null,
  stored: readonly string[] | null,
): string[] | null {
  const isOffered = typeMatcher(linkTypes)
  const had = stored ?? ['*']
  if (given !== null) assertTypes(given)
  if (given === null || given.includes('*'))
    return had.includes('*') ? null : [...linkTypes, ...had.filter((entry) => !isOffered(entry))]
  if (!given.every((entry) => isOffered(entry) || had.includes(entry)))
    throw new MillraceError('FORBIDDEN', `the portal link only offers these types: ${linkTypes.join(', ')}`, {
      details: { field: 'types' },
    })
  return [...given, ...had.filter((entry) => !showsEntry(linkTypes, entry) && !given.includes(entry))]
}

/**
 * A seek sends all of a webhook's types again, so a link can only move a webhook that has no others.
 *
 * @throws FORBIDDEN
 */
export function assertMaySeek(linkTypes: readonly string[], stored: readonly string[] | null): void {
  if ((stored ?? ['*']).every(typeMatcher(linkTypes))) return
  throw new MillraceError(
    'FORBIDDEN',
    'the webhook also gets types that the portal link does not offer: limit its types first, or retry single deliveries',
    { details: { reason: 'otherTypes' } },
  )
}
