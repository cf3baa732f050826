// The checks of a key's scopes and streams, for a new key and for a change.
import { scopes, type Scope } from '../../base/api/key.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertSharedName } from '../../base/names/names.ts'

/** The scopes in their usual order. @throws INVALID_INPUT */
export function readScopes(given: readonly Scope[]): Scope[] {
  if (given.length === 0) throw invalidInput('scopes', `must name at least one of ${scopes.join(', ')}`)
  return scopes.filter((scope) => given.includes(scope))
}

/** The streams, each once. @throws INVALID_INPUT, INVALID_NAME */
export function readStreams(given: readonly string[]): string[] {
  if (given.length === 0) throw invalidInput('streams', 'must name at least one stream')
  for (const stream of given) assertSharedName('stream', stream)
  return [...new Set(given)]
}

/** Streams without a tenant usually mean that the tenant got lost on the way. */
export function streamsNeedTenant(): Error {
  return invalidInput(
    'streams',
    "is only for a key with a `tenant`: pass the customer's id, and refuse a user who has none. A key without a tenant reads all customers' data, so it is only for your own systems, and takes a `streamPrefix`",
  )
}
