import { useState } from 'react'
import { stillTrue } from '../../parts/still-true.ts'
import { useAction } from '../../parts/use-action.ts'
import { hasOwnFormat, isChat, shownUrl } from '../../parts/webhook-formats.ts'
import { isUnanswered, useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Outcome, type NoticeProps } from '../parts/notice.tsx'
import { Page } from '../parts/page.tsx'
import { useTellProblem } from '../parts/problem.tsx'
import { Answer } from '../parts/states.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { Banner } from './banner.tsx'
import { DeleteDialog } from './delete-dialog.tsx'
import { ChangeForm } from './endpoint-form.tsx'
import { useEndpoint } from './endpoint.tsx'
import css from './endpoint-settings.module.css'
import { SecretPanel } from './secret-panel.tsx'
import { forgetSecret, keepSecret, uncopiedSecret } from './uncopied-secrets.ts'

/** Changes an endpoint, its secret and whether it is there at all. */
export function EndpointSettings({ id }: { id: string }) {
  const t = useTexts()
  const endpoint = useEndpoint(id)
  const known = stillTrue(endpoint)
  return (
    <Page
      title={t.settings}
      back={known ? { to: `#/endpoints/${id}`, label: shownUrl(known) } : { to: '#/', label: t.endpoints }}
    >
      <Answer query={endpoint}>{(found) => <Settings endpoint={found} />}</Answer>
    </Page>
  )
}

function Settings({ endpoint }: { endpoint: Endpoint }) {
  const { id, state } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [notice, tell] = useState<NoticeProps>()
  const [hasChanged, setChanged] = useState(false)
  const [isDeleting, setDeleting] = useState(false)
  const showState = (): void => {
    setChanged(true)
    tell(undefined)
  }
  // it stays on this view, which may have unsaved edits or a new secret
  const pause = useAction({
    mutationFn: () => client.webhooks.pause(id),
    onSuccess: showState,
    onError: useTellProblem(tell),
  })
  return (
    <>
      <ChangeForm endpoint={endpoint} onSaved={showState} />
      {hasChanged ? <Banner endpoint={endpoint} notice={notice} tell={tell} /> : <Outcome notice={notice} />}
      {state === 'active' && (
        <section className={css.part}>
          <div>
            <h2>{t.pause}</h2>
            <p>{words.pausedHelp}</p>
          </div>
          <Button isBusy={pause.isPending} onClick={() => pause.mutate()}>
            {t.pause}
          </Button>
        </section>
      )}
      {!isChat(endpoint) && <Signing endpoint={endpoint} />}
      <section className={css.part}>
        <div>
          <h2>{t.delete}</h2>
          <p>{words.deleteHelp}</p>
        </div>
        <Button look="danger" onClick={() => setDeleting(true)}>
          {t.delete}
        </Button>
      </section>
      {isDeleting && <DeleteDialog endpoint={endpoint} onClose={() => setDeleting(false)} />}
    </>
  )
}

/** How requests are signed, and a way to replace the secret. */
function Signing({ endpoint }: { endpoint: Endpoint }) {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [isAsking, setAsking] = useState(false)
  const [uncopied, setUncopied] = useState(uncopiedSecret(endpoint.id))
  const rotate = useAction({
    mutationFn: () => client.webhooks.rotateSecret(endpoint.id),
    onSuccess: ({ secret }) => keepSecret(endpoint.id, secret),
    onError(error) {
      if (!isUnanswered(error)) return
      // it may have been replaced
      forgetSecret(endpoint.id)
      setUncopied(undefined)
    },
  })
  const [title, action, overlap] =
    endpoint.signature === 'v1'
      ? [t.secret, t.newSecret, words.newSecretHelp]
      : [t.newKeys, t.newKeys, words.newKeysHelp]
  // the app's code decides which secrets sign
  const help = hasOwnFormat(endpoint) ? words.mayChangeAtOnce : overlap
  return (
    <>
      {rotate.data === undefined && (
        <section className={css.part}>
          <div>
            <h2>{title}</h2>
            <p>{help}</p>
          </div>
          <Button onClick={() => setAsking(true)}>{action}</Button>
        </section>
      )}
      <SecretPanel
        endpoint={{ ...endpoint, ...rotate.data }}
        secret={rotate.data?.secret ?? uncopied}
        isNew={rotate.isSuccess && !isAsking}
      />
      {isAsking && (
        <Dialog title={t.ask(action)} confirm={action} action={rotate} onClose={() => setAsking(false)}>
          <p>
            {help} {words.switchInTime}
          </p>
        </Dialog>
      )}
    </>
  )
}
