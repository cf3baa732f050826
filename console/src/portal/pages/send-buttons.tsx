import { useState, type ReactNode } from 'react'
import { recover, undeliveredCount } from '../../parts/recovery.ts'
import { useWaiting } from '../../parts/use-waiting.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Dialog } from '../parts/dialog.tsx'
import type { NoticeProps } from '../parts/notice.tsx'
import { tellProblem } from '../parts/states.tsx'
import { useTexts } from '../texts/texts.ts'
import css from './endpoint.module.css'
import { useAction } from '../../parts/use-action.ts'

/** Lets an endpoint go on: with all that is undelivered or, if it stands still, without the waiting events. */
export function SendButtons(props: { endpoint: Endpoint; tell: (notice: NoticeProps) => void }): ReactNode {
  const { endpoint, tell } = props
  const { id, state, unread } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const waiting = useWaiting(client, endpoint, t.language)
  const [isAsking, setAsking] = useState(false)
  const say = (title: string): void => tell({ title })
  const send = useAction({
    mutationFn: () =>
      state === 'paused'
        ? client.webhooks.resume(id).then(() => t.resumed)
        : recover(client, endpoint, t, (title) => tell({ tone: 'warn', title })),
    onSuccess: say,
    onError: tellProblem(t, tell),
  })
  const skip = useAction({
    mutationFn: () => client.webhooks.resume(id, { skipWaiting: true }),
  })
  const amount = undeliveredCount(endpoint, t.language)
  return (
    <div className={css.buttons}>
      <Button look="main" isBusy={send.isPending} onClick={() => send.mutate()}>
        {{ active: t.recovery.send + amount, paused: t.resume, disabled: t.recovery.enable }[state]}
      </Button>
      {state !== 'active' && unread > 0 && <Button onClick={() => setAsking(true)}>{t.skipAndResume}</Button>}
      {isAsking && (
        <Dialog
          title={t.ask(t.skipWaiting)}
          confirm={t.skipAndResume}
          action={skip}
          onDone={() => say(t.resumedWithNew)}
          onClose={() => setAsking(false)}
        >
          <p>
            <b>{t.waited(waiting)}</b> {t.skipWaitingHelp}
          </p>
        </Dialog>
      )}
    </div>
  )
}
