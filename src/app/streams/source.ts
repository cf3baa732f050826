import type { SourceSettings } from '../../base/api/source.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { defineSource } from '../../webhooks/inbound/definition.ts'
import { isObject } from '../../base/json/is-object.ts'
import type { EventMap } from '../../events/streams/stream-handle.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type { AppStream } from './stream-types.ts'
import { createStream } from './app-stream.ts'

/** A value, or a function that reads it from the environment with the first request. */
type Setting<Value, Env> = Value | ((env: Env) => Value)

/** The options of `app.source`. */
export interface SourceOptions<Env = Record<string, string | undefined>> extends SourceSettings {
  /**
   * The signing secret as the provider shows it, or a function that reads it from `env`. It is never stored. During a
   * rotation, pass a list with the new secret first. Unset secrets are skipped, and if none is set, requests get a 500.
   */
  secret: Setting<string | undefined | readonly (string | undefined)[], Env>
  /** For Meta: the token that you enter in its dashboard beside the URL. */
  verifyToken?: Setting<string | undefined, Env>
}

/**
 * Declares a source, and returns the handle of its stream. Reads no setting.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareSource<Events extends EventMap>(
  runtime: Runtime,
  name: string,
  options: SourceOptions<never>,
): AppStream<Events> {
  if (!isObject(options as unknown))
    throw invalidInput('options', 'must be an object with provider and secret')
  const { secret, verifyToken, ...settings } = options
  const definition = defineSource(name, settings)
  if (!Object.hasOwn(options, 'secret'))
    throw invalidInput('secret', 'is required, such as `(env) => env.WEBHOOK_SECRET`')
  runtime.declared.sources.add(name, {
    definition,
    secrets: (env) => ({
      secret: textsOf('secret', secret, env),
      verifyToken: textsOf('verifyToken', verifyToken, env)[0],
    }),
  })
  // the stream isn't declared: several sources can share it, and `portalLink` must never offer it to customers by default
  return createStream(runtime, {
    name: definition.stream,
    retention: undefined,
    events: undefined,
    origin: `source:${name}`,
  }) as unknown as AppStream<Events>
}

function textsOf(field: string, setting: SourceOptions<never>['secret'], env: object): string[] {
  const values = [typeof setting === 'function' ? setting(env as never) : setting].flat().filter(Boolean)
  if (values.every((value) => typeof value === 'string')) return values
  throw invalidInput(field, 'must be a string')
}
