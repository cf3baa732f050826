import { Select, TextInput, type TextInputProps } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { invalidInput } from '../../parts/invalid-input.ts'
import { client, hasCode } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import form from '../../parts/form.module.css'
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
      <Fields key={of?.name} of={of} close={close} />
    </Dialog>
  )
}

function Fields({ of, close }: { of: Source | null; close: () => void }): ReactNode {
  const [provider, setProvider] = useState<string | null>(of?.provider ?? 'stripe')
  const { mutate, isPending, error } = useAction({
    mutationFn: (given: FormData) => save(of, given),
    onSuccess: close,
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

async function save(of: Source | null, given: FormData): Promise<Source> {
  const { text, json } = formValues(given)
  const name = of?.name ?? text('source')
  // a PUT would replace the other one's secret
  if (of === null && (await exists(name))) throw invalidInput('source', 'exists already')
  return client.sources.put(name, {
    provider: text('provider') as Source['provider'],
    secret: [text('secret'), text('previous')].filter(Boolean),
    verifyToken: text('verifyToken') || null,
    hmac: json('hmac') as Source['hmac'],
    endpointId: text('endpointId') || null,
    stream: text('stream') || null,
    ...(text('tenant') !== '' && { tenant: text('tenant') }),
  })
}

function exists(name: string): Promise<boolean> {
  return client.sources.get(name).then(
    () => true,
    (error: unknown) => (hasCode(error, 'NOT_FOUND') ? false : Promise.reject(error)),
  )
}
