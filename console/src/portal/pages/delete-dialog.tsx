import { isMillraceError } from 'millrace/errors'
import type { ReactNode } from 'react'
import { useAction } from '../../parts/use-action.ts'
import { useWaiting } from '../../parts/use-waiting.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import { goTo } from '../route.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { deadAmount } from './dead-amount.ts'

/** Deletes an endpoint, and first says how many events it then never gets. */
export function DeleteDialog({ endpoint, onClose }: { endpoint: Endpoint; onClose: () => void }): ReactNode {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const waiting = useWaiting(client, endpoint, t.language)
  const remove = useAction({
    mutationFn: () =>
      client.webhooks.delete(endpoint.id).catch((error: unknown) => {
        // an earlier press or somebody else has deleted it
        if (!isMillraceError(error) || error.code !== 'NOT_FOUND') throw error
      }),
    onSuccess: () => goTo(),
  })
  return (
    <Dialog
      title={t.ask(t.delete)}
      confirm={t.delete}
      danger
      action={remove}
      isLoading={waiting === '…'}
      onClose={onClose}
    >
      <p>{words.deleteHelp}</p>
      <p>
        <b>
          {words.waited(waiting)} {endpoint.dead > 0 && words.deadCount(deadAmount(endpoint, t.language))}
        </b>
      </p>
    </Dialog>
  )
}
