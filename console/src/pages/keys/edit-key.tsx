import { Button } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type ApiKey } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { ScopesField, scopesIn, StreamsField, streamsIn } from './key-fields.tsx'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** A button that opens a dialog for a key's scopes and streams. */
export function EditKey({ apiKey }: { apiKey: ApiKey }): ReactNode {
  const [editing, setEditing] = useState(false)
  const close = (): void => setEditing(false)
  return (
    <>
      <Button size="compact-xs" variant="default" onClick={() => setEditing(true)}>
        Edit
      </Button>
      <Dialog opened={editing} onClose={close} title={`Edit “${apiKey.name}”`} size="lg">
        <EditForm apiKey={apiKey} close={close} />
      </Dialog>
    </>
  )
}

function EditForm({ apiKey, close }: { apiKey: ApiKey; close: () => void }): ReactNode {
  const { id, scopes, streams, streamPrefix, tenant } = apiKey
  const { mutate, isPending, error } = useAction({
    mutationFn(given: FormData) {
      const [chosen, named] = [scopesIn(given), streamsIn(given)]
      const isSame = chosen.length === scopes.length && chosen.every((scope) => scopes.includes(scope))
      // a session may change the streams of a key that has more scopes than itself
      return client.keys.update(id, {
        ...(named && { streams: named }),
        ...(!(isSame && named) && { scopes: chosen }),
      })
    },
    onSuccess: close,
  })
  const problems = useProblems(error, ['streams'])
  return (
    <DialogForm label="Save" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <ScopesField initial={scopes} />
      {tenant !== null && (
        <StreamsField
          description={`Separated by commas${streamPrefix === null ? '' : `. They replace the prefix “${streamPrefix}”`}`}
          defaultValue={streams?.join(', ') ?? ''}
          required={streamPrefix === null}
          error={problems.at('streams')}
        />
      )}
      <p>The change applies within 10 seconds. Webhooks and keys that were created with this key stay.</p>
    </DialogForm>
  )
}
