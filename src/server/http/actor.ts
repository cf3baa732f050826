import type { Grant } from '../../admin/keys/api-key.ts'
import type { Actor } from '../../base/api/history.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { percentDecoded } from '../../base/errors/parse-url.ts'
import { assertUser } from '../../base/names/labels.ts'
import { single } from './query.ts'
import type { RouteContext } from './route-context.ts'

/** Who makes a request, for `millrace.audit`. Only an agent has an `owner`. */
export function actorOf({ caller: { grant, owner } }: { caller: { grant: Grant; owner?: string } }): Actor {
  const kind = grant.token?.portal ? 'portal' : grant.keyName === undefined ? 'login' : 'key'
  return {
    kind,
    name: grant.token?.portal?.user ?? grant.keyName ?? owner ?? null,
    isCustomer: Boolean(grant.tenant),
  }
}

/**
 * Like {@link actorOf}, for a route that takes `?user=`. Only the app's own keys can name a user, because everybody else would
 * make the name up. The key's name is recorded too, so that no key can hide behind a user.
 *
 * @throws FORBIDDEN, INVALID_INPUT
 */
export function actorWithUser(c: RouteContext): Actor {
  const actor = actorOf(c)
  const { search, searchParams } = new URL(c.req.url)
  const user = single(searchParams, 'user')
  if (user === undefined) return actor
  if (actor.kind !== 'key' || actor.isCustomer)
    throw new MillraceError('FORBIDDEN', 'only an API key without a tenant can set user: leave it out', {
      details: { field: 'user' },
    })
  assertUser(user)
  // `URLSearchParams` would turn a name in another encoding into replacement characters
  if (percentDecoded(search) === undefined) throw invalidInput('user', 'must be percent-encoded UTF-8')
  return { ...actor, name: user, keyName: actor.name! }
}

/** An actor as a customer sees it: with the names of users, but never those of operators or their keys. */
export function actorForCustomer({ keyName, ...actor }: Actor): Actor {
  const isNameShown = actor.isCustomer || actor.kind === 'library' || keyName !== undefined
  return isNameShown ? actor : { ...actor, name: null }
}
