import { Button, Checkbox, Select, Stack, TextInput } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { client, type Webhook } from '../../api.ts'
import form from '../../parts/form.module.css'
import { NewSecret } from '../../parts/new-secret.tsx'
import { ShownOnce } from '../../parts/shown-once.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { tenantFilter } from '../../parts/tenant-filter.ts'
import { FormatField } from './format-field.tsx'
import { changeOf, OrderingField, WebhookFields, webhookFields } from './webhook-fields.tsx'
import { useOwnTenant } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Adds a webhook, and then shows its secret, this once. */
export function AddWebhook(props: {
  opened: boolean
  stream: string | undefined
  tenant: string | undefined
  close: () => void
}) {
  const { opened, stream, tenant, close } = props
  const navigate = useNavigate()
  const isBound = useOwnTenant() !== null
  const [typed, setTyped] = useState('')
  const { mutate, isPending, error, data, reset } = useAction({
    mutationFn: async (given: FormData) =>
      client.webhooks.create({
        ...changeOf(given),
        stream: stream ?? String(given.get('stream')).trim(),
        ...tenantFilter(String(given.get('tenant')).trim()),
        ordering: given.get('ordering') as Webhook['ordering'],
        from: given.get('from') as 'now' | 'start',
        format: given.get('format') as Webhook['format'],
        signature: given.get('signature') as Webhook['signature'],
      }),
  })
  const problems = useProblems(error, ['stream', 'tenant', 'allTenants', 'format', ...webhookFields])
  const leave = (): void => {
    reset()
    if (data === undefined) close()
    else void navigate({ to: '/webhooks/$id', params: { id: data.id }, ignoreBlocker: true })
  }
  if (data !== undefined) {
    return (
      <ShownOnce title="The webhook is ready" label="Go to the webhook" close={leave}>
        {isChat(data) ? (
          <p>Its URL is a secret, and is not shown again.</p>
        ) : (
          <NewSecret made={data} isKeyKept />
        )}
      </ShownOnce>
    )
  }
  return (
    <Dialog opened={opened} onClose={leave} title="Add a webhook" size="lg">
      <form
        onSubmit={(event) => {
          event.preventDefault()
          mutate(new FormData(event.currentTarget))
        }}
      >
        <Stack gap="md">
          <div className={form.pair}>
            {stream === undefined && (
              <TextInput
                name="stream"
                label="Stream"
                description="Whose events are sent"
                placeholder="orders"
                required
                error={problems.at('stream')}
                onBlur={({ target }) => setTyped(target.value.trim())}
                data-autofocus
              />
            )}
            <TextInput
              name="tenant"
              label="Tenant"
              description="The customer whose events are sent"
              defaultValue={tenant}
              error={problems.at('tenant')}
            />
          </div>
          {!isBound && (
            <Checkbox
              name="allTenants"
              label="Send the events of all tenants"
              description="Only for an endpoint of your own"
              aria-invalid={problems.at('allTenants') !== null}
              error={problems.at('allTenants') && 'Either enter a tenant, or tick this box.'}
            />
          )}
          <WebhookFields problemAt={problems.at} />
          <div className={form.pair}>
            <OrderingField />
            <Select
              name="from"
              label="Start"
              description="Where to start in the stream"
              defaultValue="now"
              allowDeselect={false}
              data={[
                { value: 'now', label: 'With the next event' },
                { value: 'start', label: 'With the oldest event' },
              ]}
            />
            <FormatField stream={stream ?? typed} problem={problems.at('format')} />
            <Select
              name="signature"
              label="Signature"
              description="What receivers verify requests with"
              defaultValue="v1"
              allowDeselect={false}
              data={[
                { value: 'v1', label: 'A shared secret (HMAC)' },
                { value: 'v2a', label: 'A public key and its id (v2a)' },
                { value: 'v1a', label: 'A public key (Ed25519)' },
              ]}
            />
          </div>
          {problems.rest !== null && (
            <p className={form.problem} role="alert">
              {problems.rest}
            </p>
          )}
          <div className={form.end}>
            <Button variant="default" onClick={leave} disabled={isPending}>
              Cancel
            </Button>
            <Button type="submit" loading={isPending}>
              Add webhook
            </Button>
          </div>
        </Stack>
      </form>
    </Dialog>
  )
}
