// A webhook with a misspelled type would get nothing, and nobody would notice.
import { sql, type SQL } from 'drizzle-orm'
import { invalidInput, type MillraceError } from '../../base/errors/millrace-error.ts'
import type { ByOption } from '../../events/streams/audit.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'

/** Who chooses a webhook's types. The answer must not depend on anything that is hidden from them. */
export interface Chooser extends ByOption {
  /** The `types` of their portal link. Default: all. */
  linkTypes?: readonly string[] | null
}

/** An SQL expression: the first of the chosen types that matches nothing, or null. See `unmatched_type.sql`. */
export function unmatchedType(
  on: Executor,
  types: readonly string[] | null | undefined,
  webhook: { streamId: SQL; tenant: SQL; types: SQL },
  { by, linkTypes = null }: Chooser,
): SQL {
  if (!types) return sql`null::text`
  return sql`${qualified(on, 'unmatched_type')}(${webhook.streamId}, ${webhook.tenant}, ${textArray(types)}, ${webhook.types},
    ${textArray(linkTypes)}, ${by?.isCustomer === true}::boolean)`
}

/** The refusal of what {@link unmatchedType} has found. It names no other type, because a customer may read it. */
export function typeMatchesNothing(entry: string): MillraceError {
  return invalidInput(
    'types',
    `has "${entry}", which matches no event type that the stream describes, and no recent event: correct its spelling. A new type has to be described first, in \`events\` of app.stream or with eventTypes.set (in a command, \`types set\`)`,
  )
}

/** The same refusal's message as an SQL expression. Null if `entry` is. */
export function typeProblem(entry: SQL): SQL {
  return sql`replace(${typeMatchesNothing('%').message}::text, '%'::text, ${entry})`
}
