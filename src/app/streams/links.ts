import { parseBody } from '../../base/api/parse-body.ts'
import {
  portalLinkBody,
  type CreatedToken,
  type NewPortalLink,
  type NewToken,
  type PortalLink,
} from '../../base/api/token.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import {
  issuePortalLink,
  issueStreamToken,
  readNewToken,
  type Issuer,
} from '../../server/http/issue-token.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isOwnStream } from '../../base/names/names.ts'
import { required } from '../../admin/settings/settings.ts'
import { localFormatsOf } from './formats.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

/** The options of `app.portalLink`. */
export interface PortalLinkOptions extends Omit<NewPortalLink, 'tenant' | 'stream'> {
  /** The stream whose events the customer's webhooks get, or its name. Default: the app's only stream. */
  stream?:
    | string
    | {
        /** The stream's name. What `app.stream` returns has it. */
        readonly name: string
      }
}

export async function portalLink(
  runtime: Runtime,
  tenant: string,
  options: PortalLinkOptions = {},
): Promise<PortalLink> {
  const { stream = onlyStream(runtime) } = options
  const link = parseBody(portalLinkBody, {
    ...options,
    tenant,
    stream: isObject(stream) ? stream.name : stream,
  })
  return issuePortalLink(
    { ...issuerOf(runtime), formats: localFormatsOf(runtime.declared, runtime.open().env) },
    link,
    runtime.publicUrl,
  )
}

export async function streamToken(
  runtime: Runtime,
  stream: string,
  options: Omit<NewToken, 'stream'> = {},
): Promise<CreatedToken> {
  if (!isObject(options as unknown)) throw invalidInput('options', 'must be an object: pass `{ tenant }`')
  const token = readNewToken({ ...options, stream })
  return issueStreamToken(issuerOf(runtime), token)
}

/** @throws INVALID_SETTING without a root key */
export function issuerOf(runtime: Runtime): Issuer {
  const { db, settings, ports } = runtime.open()
  return { db, clock: ports.clock, issuer: 'root', rootKey: required(settings.rootKey, 'MILLRACE_ROOT_KEY') }
}

function onlyStream({ declared }: Runtime): string {
  const names = declared.streams.all().flatMap(({ name }) => (isOwnStream(name) ? [] : name))
  if (names.length === 1) return names[0]!
  throw invalidInput(
    'stream',
    `must be given, because the app has ${names.length === 0 ? 'none' : `several: ${names.join(', ')}`}`,
  )
}
