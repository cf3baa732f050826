import { parseBody } from '../../base/api/parse-body.ts'
import {
  sourceSettings,
  type HmacSettings,
  type SourceDefinition,
  type SourceSettings,
} from '../../base/api/source.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { assertEndpointId } from '../signing/signed-content.ts'
import { providerOf } from './providers.ts'
import { separators } from './schemes/hmac.ts'

/** @throws INVALID_NAME, INVALID_INPUT */
export function defineSource(name: string, settings: SourceSettings): SourceDefinition {
  assertSharedName('source', name)
  const {
    provider,
    stream,
    tenant = null,
    hmac = null,
    endpointId = null,
  } = parseBody(sourceSettings, settings)
  const definition = { name, provider, stream: stream ?? name, tenant, hmac, endpointId }
  assertSharedName('stream', definition.stream)
  if (tenant !== null) assertTenant(tenant)
  if ((provider === 'hmac') !== (hmac !== null))
    throw invalidInput('hmac', `is ${hmac === null ? 'required' : 'only'} for the provider hmac`)
  if (hmac !== null) assertHmac(hmac)
  assertEndpointId(endpointId ?? undefined)
  if (endpointId !== null && providerOf(definition).scheme !== 'standard')
    throw invalidInput('endpointId', 'is only for providers that use Standard Webhooks')
  return definition
}

function assertHmac(hmac: HmacSettings): void {
  for (const [name, value] of Object.entries(hmac)) {
    if (typeof value !== 'string') continue
    if (value === '') throw invalidInput(`hmac.${name}`, 'must not be empty')
    if (/header$/i.test(name) && /[^\w.-]/.test(value))
      throw invalidInput(`hmac.${name}`, 'must be the name of a header')
    if (/prefix$/i.test(name) && separators.test(value))
      throw invalidInput(`hmac.${name}`, 'must only have what follows the last comma, semicolon or space')
  }
  const { content = '{body}', timestampHeader, timestampPrefix } = hmac
  if (!/^[^{]*\{body\}$/.test(content.replace('{timestamp}', '')) || !content.endsWith('{body}'))
    throw invalidInput('hmac.content', 'must end with {body}, and can contain {timestamp} once')
  const places = [timestampHeader, timestampPrefix].filter(Boolean).length
  if (places === 0 && hmac.toleranceSeconds !== undefined)
    throw invalidInput('hmac.toleranceSeconds', 'needs timestampHeader or timestampPrefix')
  if (places !== Number(content.includes('{timestamp}')))
    throw invalidInput(
      'hmac.content',
      'must contain {timestamp} if and only if either timestampHeader or timestampPrefix is set',
    )
}
