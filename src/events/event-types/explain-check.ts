import type { CheckedType } from '../../base/api/event-type.ts'
import { counted, firstNames } from '../../base/errors/text.ts'

/** Such as `checked 40 recent events, 2 invalid`. */
export function summarizeCheck(types: readonly CheckedType[]): string {
  const sum = (field: 'checked' | 'invalid'): number => types.reduce((total, one) => total + one[field], 0)
  if (sum('checked') === 0) return 'nothing was checked: no recent event has a type with a schema'
  return `checked ${counted(sum('checked'), 'recent event')}, ${sum('invalid') || 'none'} invalid`
}

const maxNamed = 5

/** Names the types that have events but no description; null: there are none. */
export function explainUndescribed(stream: string, types: readonly CheckedType[]): string | null {
  const found = types.filter(({ undescribed }) => undescribed > 0)
  if (found.length === 0) return null
  const named = found.map(({ type, undescribed }) => `"${type}" (${counted(undescribed, 'event')})`)
  return `${stream}: the stream doesn't describe ${firstNames(named, maxNamed)}. Correct the publisher's spelling, or describe each type with \`types set\`, which needs no schema`
}

/** Where an event breaks its schema, and how. */
export function explainInvalid(event: NonNullable<CheckedType['lastInvalid']>): string {
  const { offset, publishedAt, path, problem } = event
  return `the data${path && ` at ${path}`} ${problem} (offset ${offset}, ${publishedAt})`
}
