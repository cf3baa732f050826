import { invalidInput } from '../../base/errors/millrace-error.ts'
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

/** The `types` that a customer has given, with the webhook's entries that its link hides. */
export function withHiddenTypes(
  linkTypes: readonly string[],
  given: readonly string[],
  stored: readonly string[] | null,
): string[] {
  return [
    ...given,
    ...(stored ?? []).filter((entry) => !showsEntry(linkTypes, entry) && !given.includes(entry)),
  ]
}
