import type { ReactNode } from 'react'
import { deliveryCount } from '../../parts/amounts.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useAction } from '../../parts/use-action.ts'
import { useWaiting } from '../../parts/use-waiting.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import { goTo } from '../route.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'

/** Deletes an endpoint, and first says how many events it then never gets. */
export function DeleteDialog({ endpoint, onClose }: { endpoint: Endpoint; onClose: () => void }): ReactNode {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const waiting = useWaiting(client, endpoint, t.language)
  const remove = useAction({
    mutationFn: () => unlessMissing(client.webhooks.delete(endpoint.id)),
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
          {words.waited(waiting)}{' '}
          {endpoint.dead > 0 && words.deadCount(deliveryCount(endpoint, 'dead', t.language))}
        </b>
      </p>
    </Dialog>
  )
}
