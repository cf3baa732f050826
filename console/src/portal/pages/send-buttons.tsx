import { useState, type ReactNode } from 'react'
import { recover, undeliveredCount } from '../../parts/recovery.ts'
import { useAction } from '../../parts/use-action.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import type { NoticeProps } from '../parts/notice.tsx'
import { useTellProblem } from '../parts/problem.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import css from './endpoint.module.css'
import { SkipDialog } from './skip-dialog.tsx'

/** Lets an endpoint go on: with all that is undelivered or, if it stands still, without the waiting events. */
export function SendButtons(props: { endpoint: Endpoint; tell: (notice: NoticeProps) => void }): ReactNode {
  const { endpoint, tell } = props
  const { id, state, unread } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [isAsking, setAsking] = useState(false)
  const say = (title: string): void => tell({ title })
  const send = useAction({
    mutationFn: () =>
      state === 'paused'
        ? client.webhooks.resume(id).then(() => words.resumed)
        : recover(client, endpoint, t, (title) => tell({ tone: 'warn', title })),
    onSuccess: say,
    onError: useTellProblem(tell),
  })
  const amount = undeliveredCount(endpoint, t.language)
  return (
    <div className={css.buttons}>
      <Button look="main" isBusy={send.isPending} onClick={() => send.mutate()}>
        {{ active: t.recovery.send + amount, paused: t.resume, disabled: t.recovery.enable }[state]}
      </Button>
      {state !== 'active' && unread > 0 && (
        <Button onClick={() => setAsking(true)}>{words.skipAndResume}</Button>
      )}
      {isAsking && (
        <SkipDialog
          endpoint={endpoint}
          onDone={() => say(words.resumedWithNew)}
          onClose={() => setAsking(false)}
        />
      )}
    </div>
  )
}
