import { Button } from '@mantine/core'
import { MillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { client, type ApiKey } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useEdits } from '../../parts/use-edits.ts'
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
  const { shown, ref, changesOf } = useEdits(apiKey, (given) => ({
    scopes: scopesIn(given),
    streams: streamsIn(given),
  }))
  const { id, scopes, streams, streamPrefix, tenant } = shown
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const changes = changesOf(given)
      if (!changes.scopes && !changes.streams) return
      const now = await readAgain(apiKey)
      await client.keys.update(id, {
        ...(changes.scopes && { scopes: merged(scopes, changes.scopes, now.scopes) }),
        ...(changes.streams && { streams: merged(streams ?? [], changes.streams, now.streams ?? []) }),
      })
      say('Saved.')
    },
    onSuccess: close,
    onError: closeIfOutdated(close),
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
      <p ref={ref}>
        The change applies within 10 seconds. Webhooks and keys that were created with this key stay.
      </p>
    </DialogForm>
  )
}

/** Adds and removes what the user has, so that a key doesn't get back what somebody else has just taken from it. */
function merged<Item>(before: readonly Item[], after: Item[], now: readonly Item[]): Item[] {
  const kept = now.filter((item) => after.includes(item) || !before.includes(item))
  return [...new Set([...kept, ...after.filter((item) => !before.includes(item))])]
}

async function readAgain({ id, tenant }: Pick<ApiKey, 'id' | 'tenant'>, cursor?: string): Promise<ApiKey> {
  const { keys, next } = await client.keys.list({ ...(tenant !== null && { tenant }), cursor, limit: 100 })
  const found = keys.find((key) => key.id === id)
  if (found !== undefined) return found
  if (next === null) throw new MillraceError('NOT_FOUND', 'This key has been revoked.')
  return readAgain({ id, tenant }, next)
}
