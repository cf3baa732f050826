import { Select, TextInput, type TextInputProps } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import form from '../../parts/form.module.css'
import { say } from '../../parts/toast.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useAddition } from '../../parts/use-addition.ts'
import { useEdits } from '../../parts/use-edits.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { providerLabels, type Source } from './providers.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

const choices = Object.entries(providerLabels).map(([value, label]) => ({ value, label }))

/** Adds a source, or changes one. Null: neither. */
export function SourceForm({
  editing,
  close,
}: {
  editing: Source | 'new' | null
  close: () => void
}): ReactNode {
  const of = editing === 'new' ? null : editing
  return (
    <Dialog opened={editing !== null} onClose={close} title={of?.name ?? 'Add a source'} size="lg">
      <Fields key={of?.name} source={of} close={close} />
    </Dialog>
  )
}

function Fields({ source, close }: { source: Source | null; close: () => void }): ReactNode {
  const { shown: of, ref, changesOf } = useEdits(source, readSettings)
  const [provider, setProvider] = useState<string | null>(of?.provider ?? 'stripe')
  const add = useAddition()
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const name = of?.name ?? formValues(given).text('source')
      // the API replaces the whole source, so the changes go over what it is now
      if (of !== null) return put(name, { ...(await client.sources.get(name)), ...changesOf(given) }, given)
      const settings = readSettings(given)
      // with another secret, a second press is no repeat
      const typedSecrets = ['secret', 'previous', 'verifyToken'].map((part) => given.get(part))
      const values = { ...settings, stream: settings.stream ?? name, typedSecrets }
      const find = () => unlessMissing(client.sources.get(name))
      await add({ field: 'source', name, values, find, put: () => put(name, settings, given) })
    },
    onSuccess() {
      say('Saved.')
      close()
    },
  })
  const problems = useProblems(error, [
    'source',
    'secret',
    'stream',
    'tenant',
    'hmac',
    'endpointId',
    'verifyToken',
  ])
  const field = (name: string, label: string, more?: TextInputProps): ReactNode => (
    <TextInput
      name={name}
      label={label}
      error={problems.at(name)}
      autoComplete="off"
      spellCheck={false}
      {...more}
    />
  )
  return (
    <DialogForm
      label="Save"
      submit={mutate}
      isPending={isPending}
      problem={problems.rest}
      close={close}
      isLong
    >
      <input type="hidden" ref={ref} />
      {of === null && field('source', 'Name', { description: 'The end of its address', required: true })}
      <Select
        name="provider"
        label="Provider"
        data={choices}
        value={provider}
        onChange={setProvider}
        allowDeselect={false}
      />
      {field('secret', provider === 'discord' ? 'Public key' : 'Secret', {
        description:
          of === null ? 'As the provider shows it' : 'Every change needs it, as the provider shows it',
        required: true,
      })}
      {of !== null &&
        field('previous', 'Previous secret', { description: 'Also accepted, during a rotation' })}
      {provider === 'meta' &&
        field('verifyToken', 'Verify token', {
          description: 'Choose one, and enter it at Meta, too',
          required: true,
        })}
      {provider === 'hmac' &&
        field('hmac', 'How it signs', {
          defaultValue: JSON.stringify(
            of?.hmac ?? { header: 'x-signature', algorithm: 'sha256', encoding: 'hex' },
          ),
          classNames: { input: form.code },
        })}
      {(provider === 'standard-webhooks' || of?.endpointId) &&
        field('endpointId', 'Endpoint id', {
          description: 'Only for v2a signatures',
          defaultValue: of?.endpointId ?? '',
        })}
      <div className={form.pair}>
        {field('stream', 'Stream', { placeholder: "The source's name", defaultValue: of?.stream })}
        {field('tenant', 'Tenant', { placeholder: 'None', defaultValue: of?.tenant ?? '' })}
      </div>
    </DialogForm>
  )
}

type Settings = Pick<Source, 'provider' | 'hmac' | 'endpointId' | 'tenant'> & { stream: string | null }

function readSettings(given: FormData): Settings {
  const { text, json } = formValues(given)
  return {
    provider: text('provider') as Source['provider'],
    hmac: json('hmac') as Source['hmac'],
    endpointId: text('endpointId') || null,
    stream: text('stream') || null,
    tenant: text('tenant') || null,
  }
}

/** The secrets always come from the form, because the server never shows them. */
async function put(name: string, settings: Settings, given: FormData): Promise<void> {
  const { provider, hmac, endpointId, stream, tenant } = settings
  const { text } = formValues(given)
  await client.sources.put(name, {
    provider,
    secret: [text('secret'), text('previous')].filter(Boolean),
    verifyToken: text('verifyToken') || null,
    hmac,
    endpointId,
    stream,
    ...(tenant !== null && { tenant }),
  })
}
