import '@mantine/core/styles/Pill.layer.css'
import '@mantine/core/styles/PillsInput.layer.css'
import { Checkbox, Select, TagsInput, Textarea, TextInput } from '@mantine/core'
import type { Webhook } from '../../api.ts'
import { credentialsIn, headersIn } from '../../parts/credentials-form.ts'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { daysText } from '../../parts/format.ts'
import { CredentialFields } from './credential-fields.tsx'
import { FilterField } from './filter-field.tsx'

/** Those that {@link WebhookFields} shows, as the API calls them. */
export const webhookFields = [
  'url',
  'description',
  'types',
  'filter',
  'maxAttempts',
  'rateLimit',
  'giveUpOn',
  'disableAfterMs',
  'headers',
  'headerPrefix',
  'secretHeaders',
  'auth.tokenUrl',
  'auth',
] as const

const dayMs = 86_400_000

/** What both adding and changing a webhook ask for; `of` is the webhook as it stands. */
export function WebhookFields({
  of,
  problemAt,
}: {
  of?: Webhook
  problemAt: (name: string) => string | null
}) {
  const headers = Object.entries(of?.headers ?? {}).map(([name, value]) => `${name}: ${value}`)
  const disableAfterMs = of === undefined ? 5 * dayMs : of.disableAfterMs
  return (
    <>
      <TextInput
        name="url"
        label="URL"
        type="url"
        placeholder="https://example.com/webhooks"
        defaultValue={of?.url}
        required
        error={problemAt('url')}
        data-autofocus
      />
      <TextInput
        name="description"
        label="Description"
        defaultValue={of?.description ?? ''}
        error={problemAt('description')}
      />
      <TagsInput
        name="types"
        label="Event types"
        description="Empty: all types. order.* matches every type that begins with “order.”"
        placeholder="order.*"
        defaultValue={of?.types ?? []}
        error={problemAt('types')}
      />
      <FilterField of={of?.filter ?? null} problem={problemAt('filter')} />
      <div className={form.pair}>
        <TextInput
          name="maxAttempts"
          label="Attempts"
          description="Before an event is given up"
          inputMode="numeric"
          defaultValue={of?.maxAttempts ?? 10}
          error={problemAt('maxAttempts')}
        />
        <TextInput
          name="rateLimit"
          label="Requests per second"
          description="Empty: no limit"
          inputMode="numeric"
          defaultValue={of?.rateLimit ?? ''}
          error={problemAt('rateLimit')}
        />
      </div>
      <TextInput
        name="giveUpOn"
        label="Give up on"
        description="After these statuses, an event is given up at once. 4xx leaves out 408, 410 and 429"
        placeholder="413, 422"
        defaultValue={of?.giveUpOn?.join(', ') ?? ''}
        error={problemAt('giveUpOn')}
      />
      <TextInput
        name="disableAfterMs"
        label="Disable after"
        description="Days in which every attempt fails, or a time such as 12 h. Empty: never, not even after a 410"
        defaultValue={daysText(disableAfterMs)}
        error={
          problemAt('disableAfterMs') &&
          'Enter a number of days above 0 and up to 365, or a time such as 12 h.'
        }
      />
      <Textarea
        name="headers"
        label="Custom headers"
        description="One per line. Stored unencrypted, except Authorization and Cookie, which become secret headers"
        placeholder="x-team: billing"
        defaultValue={headers.join('\n')}
        autosize
        minRows={1}
        error={problemAt('headers')}
      />
      <CredentialFields of={of} problemAt={problemAt} />
      <TextInput
        name="headerPrefix"
        label="Header prefix"
        description="Also sends the signature headers with this prefix, such as acme-signature"
        placeholder="acme"
        defaultValue={of?.headerPrefix ?? ''}
        error={problemAt('headerPrefix')}
      />
      <Checkbox
        name="logAnswers"
        label="Log successful responses"
        description="Responses to failures and retries are always logged"
        defaultChecked={of?.logAnswers}
      />
      {of?.tenant === null && !of.allTenants && (
        <Checkbox
          name="allTenants"
          label="Confirm that it is meant for all tenants"
          description="It has no tenant, so it gets every customer's events"
        />
      )}
    </>
  )
}

/** What events of one stream, or of one key, wait for. */
export function OrderingField() {
  return (
    <Select
      name="ordering"
      label="Order"
      description="What waits while an event is being retried"
      defaultValue="key"
      allowDeselect={false}
      data={[
        { value: 'key', label: 'Later events with the same key' },
        { value: 'stream', label: 'All later events' },
        { value: 'none', label: 'Nothing: order does not matter' },
      ]}
    />
  )
}

/** The fields of a form, as the API takes them. @throws INVALID_INPUT */
export function changeOf(given: FormData) {
  const { text, number, duration, json } = formValues(given)
  const types = text('types').split(',').filter(Boolean)
  const statuses = text('giveUpOn').match(/[^\s,]+/g)
  return {
    url: text('url'),
    description: text('description') || null,
    types: types.length === 0 ? null : types,
    filter: json('filter') as Webhook['filter'],
    maxAttempts: number('maxAttempts') ?? 10,
    rateLimit: number('rateLimit'),
    // the server refuses other words
    giveUpOn: statuses?.map((one) => (/^\d+$/.test(one) ? Number(one) : (one as '4xx'))) ?? null,
    disableAfterMs: duration('disableAfterMs'),
    headers: headersIn(given, 'headers'),
    ...credentialsIn(given),
    headerPrefix: text('headerPrefix') || null,
    logAnswers: given.has('logAnswers'),
    ...(given.has('allTenants') && { allTenants: true as const }),
  }
}
