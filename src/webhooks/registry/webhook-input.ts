import { assertInteger } from '../../base/errors/assert.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import {
  webhookBeginning,
  webhookChange,
  webhookChoices,
  webhookInput,
  type WebhookChange,
  type WebhookInput,
} from '../../base/api/webhook.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { auditStream } from '../../events/streams/audit.ts'
import { assertFilter } from '../../events/streams/event-filter.ts'
import { assertTypes } from '../../events/streams/type-filter.ts'
import { validateCustomHeaders, validateHeaderPrefix } from '../sending/custom-headers.ts'
import { readTarget, type TargetPolicy } from '../sending/targets/target-url.ts'
import { checkedCredentials } from './credentials.ts'

/**
 * Checks the fields of a new webhook, and returns them as they will be stored.
 *
 * @throws INVALID_INPUT, INVALID_NAME, TARGET_FORBIDDEN; `details.field` names the field
 */
export function parseWebhookInput(value: unknown, policy: TargetPolicy): WebhookInput {
  assertTenantOrAll(value as object)
  const input = parseBody(webhookInput, value)
  assertReadableName('stream', input.stream)
  if (typeof input.tenant === 'string') assertTenant(input.tenant)
  if (typeof input.tenant === 'string' && input.allTenants)
    throw invalidInput('allTenants', 'cannot be combined with a tenant: pass only one of them')
  if (typeof input.tenant === 'string' && input.stream === auditStream)
    throw invalidInput(
      'tenant',
      `cannot be set for ${auditStream}: the customer would see the names of your keys`,
    )
  if (typeof input.from === 'number') assertInteger(input.from, 'from', 0)
  return { ...input, ...checkedSettings(input, policy) }
}

/**
 * Checks the changes to a webhook, and returns them as they will be stored.
 *
 * @throws INVALID_INPUT, TARGET_FORBIDDEN; `details.field` names the field
 */
export function parseWebhookChange(value: unknown, policy: TargetPolicy): WebhookChange {
  for (const name of Object.keys(value as object)) {
    if (name === 'secret') throw invalidInput(name, 'cannot be changed here: use rotate-secret')
    if (name === 'paused') throw invalidInput(name, 'cannot be changed here: use pause or resume')
    // another order or format wouldn't fit the deliveries in progress
    if ((name in webhookChoices && name !== 'allTenants') || name in webhookBeginning)
      throw invalidInput(name, 'cannot be changed: create another webhook')
  }
  const input = parseBody(webhookChange, value)
  if ((input.allTenants as boolean) === false)
    throw invalidInput('allTenants', 'can only be set to true: for one tenant, create another webhook')
  return { ...input, ...checkedSettings(input, policy) }
}

type Settings = Omit<WebhookChange, 'allTenants'>

/** Checks what a schema can't express. Returns the settings that are stored in another form. */
function checkedSettings(input: Settings, policy: TargetPolicy): Settings {
  const { url, types, filter, scheduleMs, headers, headerPrefix } = input
  if (types) assertTypeFilter(types)
  if (filter) assertFilter(filter)
  if (scheduleMs && scheduleMs[0] !== 0)
    throw invalidInput(
      'scheduleMs[0]',
      'must be 0, because the first attempt is immediate: [1] is the first delay',
    )
  const target = url === undefined ? undefined : readTarget(url, policy)
  return {
    ...(target && { url: target.url }),
    ...checkedCredentials(input, target?.auth, policy),
    ...(headers ? { headers: validateCustomHeaders(headers) } : {}),
    ...(typeof headerPrefix === 'string'
      ? { headerPrefix: validateHeaderPrefix(headerPrefix, { ...headers, ...input.secretHeaders }) }
      : {}),
  }
}

function assertTypeFilter(filter: string[]): void {
  assertTypes(filter)
  for (const type of filter) {
    // oxlint-disable-next-line no-control-regex -- control characters are what this refuses
    if (/[\u0000-\u001f\u007f]/.test(type) || !type.isWellFormed()) {
      throw invalidInput('types', 'must be well-formed Unicode without control characters')
    }
  }
}
