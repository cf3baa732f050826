import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { AppOptions } from './platform.ts'

/**
 * Puts the `env` of `defineApp` over the variables of the host.
 *
 * @param isInUse whether connections are kept for a result. Until then, a framework may still fill `given`.
 */
export function createEnvMerger(
  given: AppOptions['env'],
  isInUse: (env: Environment) => boolean,
): (ofHost: Environment) => Environment {
  if (given === undefined) return (ofHost) => ofHost
  const merged = new WeakMap<Environment, Environment>()
  return (ofHost) => {
    const last = merged.get(ofHost)
    if (last !== undefined && isInUse(last)) return last
    const env = merge(ofHost, typeof given === 'function' ? given() : given)
    if (env !== ofHost) merged.set(ofHost, env)
    return env
  }
}

function merge(ofHost: Environment, given: unknown): Environment {
  if (!isObject(given) || typeof given.then === 'function')
    throw invalidInput('env', 'must return an object, and cannot be async')
  // an adapter may have wrapped a binding, such as the queue
  const entries = Object.entries(given).filter(
    ([name, value]) => (value ?? '') !== '' && !isObject(ofHost[name]),
  )
  if (entries.length === 0) return ofHost
  // the host's direct address would lead to another database
  const isOther = given.DATABASE_URL && given.DATABASE_URL !== ofHost.DATABASE_URL
  return {
    ...ofHost,
    ...(isOther ? { DATABASE_URL_UNPOOLED: undefined } : {}),
    ...Object.fromEntries(entries),
  }
}
