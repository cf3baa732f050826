import type { BasicAuth } from '../../base/api/webhook-auth.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { openCredentials, sealCredentials } from '../../webhooks/sealing/stored-credentials.ts'
import { basicHeader } from '../../webhooks/sending/basic-auth.ts'
import { hideCredentials } from '../../webhooks/sending/hide-credentials.ts'
import type { Sender } from '../../webhooks/sending/sender.ts'
import type { Target } from '../../webhooks/sending/targets/target-url.ts'
import type { TargetQueue } from './push/find-targets.ts'
import { secretContext } from './queue-settings.ts'

/** Credentials name the origin that they are for, so that a change of the URL alone never sends them to another server. */
type TargetAuth = BasicAuth & { origin: string }

/** The credentials of a queue's target as they are stored; null: it has none. @param stored as for `sealSecret` */
export function sealTargetAuth(
  sealer: Sealer | null,
  queue: string,
  { url, auth }: Target,
  stored?: string | null,
): Promise<string | null> {
  return sealCredentials(
    sealer,
    auth ? { ...auth, origin: new URL(url).origin } : null,
    secretContext(queue),
    'auth',
    stored,
  )
}

/**
 * Returns a function that sends requests with the credentials of a queue's target.
 *
 * @throws INVALID_SETTING if they can't be decrypted here
 */
export async function withTargetAuth(
  sender: Sender,
  sealer: Sealer | null,
  queue: TargetQueue,
): Promise<Sender['send']> {
  const auth = await openCredentials<TargetAuth>(sealer, queue.auth, secretContext(queue.name), 'auth')
  if (auth?.origin !== new URL(queue.url).origin) return (request) => sender.send(request)
  const authorization = basicHeader(auth)
  return async (request) => {
    const result = await sender.send({ ...request, headers: { ...request.headers, authorization } })
    return hideCredentials(result, [authorization, auth.username, auth.password])
  }
}
