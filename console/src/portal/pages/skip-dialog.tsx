import { isMillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { useAction } from '../../parts/use-action.ts'
import { useSkip } from '../../parts/use-skip.ts'
import { useWaiting } from '../../parts/use-waiting.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import { Problem } from '../parts/problem.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'

/** Lets an endpoint go on without its waiting events, and first says how many they are. */
export function SkipDialog(props: {
  endpoint: Endpoint
  onDone: () => void
  onClose: () => void
}): ReactNode {
  const { endpoint, ...dialog } = props
  const { id } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const waiting = useWaiting(client, endpoint, t.language)
  const [isResending] = useState(endpoint.resend !== null)
  const skip = useSkip(
    client,
    endpoint,
    { until: isResending ? undefined : 'now', skipRetries: true },
    t.language,
  )
  // a skip can't be counted exactly during a resend, and a link can't seek an endpoint that also has other types
  const skipsAll = isResending || (isMillraceError(skip.error) && skip.error.details.reason === 'otherTypes')
  const action = useAction({
    async mutationFn() {
      if (!skipsAll) await skip.data!.run()
      await client.webhooks.resume(id, { skipWaiting: skipsAll })
    },
  })
  const amount = skipsAll ? waiting : (skip.data?.amount ?? '…')
  return (
    <Dialog
      title={t.ask(words.skipWaiting)}
      confirm={words.skipAndResume}
      action={action}
      isLoading={amount === '…'}
      {...dialog}
    >
      <p aria-live="polite">
        <b>{words.toSkip(amount)}</b> {skipsAll && words.skipsLater} {words.skipWaitingHelp}
      </p>
      {!skipsAll && <Problem error={skip.error} reasons={{ SERVER_UNREACHABLE: t.noAnswer }} />}
    </Dialog>
  )
}
