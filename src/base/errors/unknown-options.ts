// Refuses options that a call doesn't know. Otherwise a misspelled or misplaced one would have no effect, and nobody would
// notice. known-options.ts has the fields of every public call, generated from its types.
import { invalidInput, type MillraceError } from './millrace-error.ts'
import { meansTenant } from './misspelled-tenant.ts'
import { nearestName } from './nearest-name.ts'

/**
 * The fields of an object, or of each item of a list. 1: the field's value isn't looked into. A text: the field is refused,
 * with this advice. Two keys aren't fields:
 *
 * - `|`: a plain value may stand in place of the object.
 * - `=`: a result may stand in its place. The text has the fields that each show that it is one, and then all
 *   its other fields: `nextAt,lastAt failures lastAt nextAt`.
 */
export interface Fields {
  readonly [name: string]: 1 | string | Fields
}

/** The fields of each argument of a call. */
export type KnownArguments = readonly (Fields | 1)[]

/** The members of a handle. One that returns no promise has its arguments under `()`, beside the calls of what it returns. */
export interface KnownCalls {
  readonly [name: string]: KnownArguments | KnownCalls
}

type Method = (...given: unknown[]) => unknown

/**
 * Rejects an unknown field in any argument, at any depth. A field that is undefined counts as absent.
 *
 * @throws INVALID_INPUT; `details.field` is the path of the first one
 */
export function assertArguments(known: KnownArguments, given: readonly unknown[]): void {
  for (const [position, value] of given.entries()) {
    // `ids.map(call)` also passes the list
    const fields = known[position] ?? (Array.isArray(value) ? 1 : {})
    if (fields !== 1) assertFields(value, fields, '', known.slice(0, position))
  }
}

/**
 * The same for one object, or for the items of a list.
 *
 * @param at the prefix for the name in the error
 * @param before the arguments before this one
 */
export function assertFields(given: unknown, known: Fields, at = '', before: KnownArguments = []): void {
  if (typeof given !== 'object' || given === null) return
  if (Array.isArray(given))
    return given.forEach((item, index) =>
      assertFields(item, known, at || given.length > 1 ? `${at.slice(0, -1)}[${index}].` : ''),
    )
  for (const [name, value] of Object.entries(given)) {
    const fields = Object.hasOwn(known, name) ? known[name] : undefined
    if (fields === 1 || value === undefined) continue
    if (typeof fields === 'string') throw unknownField(name, [], at, fields)
    if (fields !== undefined) {
      if (value && typeof value !== 'object' && !fields['|'])
        throw invalidInput(at + name, `must be an object: \`{ ${namesOf(fields).join(', ')} }\``)
      assertFields(value, fields, `${at}${name}.`)
    } else if (!isOfResult(given, name, known['='])) {
      if (before.some((other) => other !== 1 && namesOf(other).includes(name)))
        throw invalidInput(name, 'has no effect here: pass it in the argument before')
      throw unknownField(name, namesOf(known), at)
    }
  }
}

/** The error for a field that is none of `names`. It says what to write instead. */
export function unknownField(
  name: string,
  names: readonly string[],
  at = '',
  advice?: string,
): MillraceError {
  return invalidInput(at + name, advice ? `is not an option: ${advice}` : adviceFor(name, names))
}

/**
 * Makes the calls of `handle` check their arguments first, also those of the handles that they return. It changes `handle`.
 *
 * @param refuse returns the promise of a call that is refused
 */
export function refuseUnknown<Handle extends object>(
  handle: Handle,
  calls: KnownCalls,
  refuse = (error: unknown, _given: unknown[]): unknown => Promise.reject(error),
): Handle {
  const members = handle as Record<string, Method>
  for (const [name, known] of Object.entries(calls)) {
    const member = members?.[name]
    if (member === undefined) continue
    if (typeof member !== 'function') refuseUnknown(member, known as KnownCalls)
    else if ('()' in known)
      members[name] = checkDirect(known, (...given) => refuseUnknown(member(...given) as object, known))
    else
      members[name] = (...given) => {
        try {
          assertArguments(known as KnownArguments, given)
        } catch (error) {
          return refuse(error, given)
        }
        return member(...given)
      }
  }
  return handle
}

/** Makes a call that returns no promise check its arguments first, if they are known. It throws its refusal. */
export function checkDirect(known: KnownCalls | undefined, call: Method): Method {
  return (...given) => {
    if (known) assertArguments(known['()'] as KnownArguments, given)
    return call(...given)
  }
}

/** By itself, a result's field such as `attempts` is meant as an option. */
function isOfResult(given: object, name: string, result: Fields[string] = ''): boolean {
  const [signs, ...names] = (result as string).split(' ')
  return names.includes(name) && signs!.split(',').some((sign) => sign in given)
}

function namesOf(fields: Fields): string[] {
  return Object.keys(fields).filter((name) => name.length > 1 && typeof fields[name] !== 'string')
}

function adviceFor(name: string, names: readonly string[]): string {
  const unknown = 'is not a known field'
  if (name === 'tenant')
    return `${unknown}: unless another argument takes it, the call reaches every tenant, so check the \`tenant\` of what you read`
  if (name === 'tx') return 'has no effect here: pass `{ tx }` last, to a call that can join a transaction'
  if (names.includes('tenant') && meansTenant(name)) return `${unknown}: use \`tenant\` to name the customer`
  const cursor = names.find((other) => /^(after|before|cursor)$/.test(other))
  if (cursor && /^(after|cursor|next)$/.test(name))
    return `${unknown}: pass a page's \`next\` as \`${cursor}\``
  // a request's body can have a name of a megabyte
  const nearest = nearestName(name.slice(0, 40), names)
  if (nearest) return `${unknown}: did you mean \`${nearest}\`?`
  return names.length > 0 && names.length < 9 ? `${unknown}: use ${names.join(', ')}` : unknown
}
