import { useState } from 'react'
import { hasOwnFormat, isChat, shownUrl } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Outcome, type NoticeProps } from '../parts/notice.tsx'
import { Page } from '../parts/page.tsx'
import { Answer, tellProblem } from '../parts/states.tsx'
import { goTo } from '../route.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { Banner } from './banner.tsx'
import { EndpointForm } from './endpoint-form.tsx'
import { useEndpoint } from './endpoint.tsx'
import css from './endpoint-settings.module.css'
import { SecretPanel } from './secret-panel.tsx'
import { useAction } from '../../parts/use-action.ts'

/** Changes an endpoint, its secret and whether it is there at all. */
export function EndpointSettings({ id }: { id: string }) {
  const t = useTexts()
  const endpoint = useEndpoint(id)
  return (
    <Page
      title={t.settings}
      back={{ to: `#/endpoints/${id}`, label: endpoint.data ? shownUrl(endpoint.data) : t.endpoints }}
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
  const [sent, tellSent] = useState<NoticeProps>()
  const [isDeleting, setDeleting] = useState(false)
  const pause = useAction({
    mutationFn: () => client.webhooks.pause(id),
    onSuccess() {
      goTo('endpoints', id)
    },
    onError: tellProblem(t, tell),
  })
  const remove = useAction({
    mutationFn: () => client.webhooks.delete(id),
    onSuccess() {
      goTo()
    },
  })
  return (
    <>
      <EndpointForm
        of={endpoint}
        submit={t.save}
        save={async (input) => {
          const saved = await client.webhooks.update(id, input)
          tell({ title: t.saved })
          tellSent(undefined)
          return saved
        }}
      />
      <Outcome notice={notice} />
      {notice?.title === t.saved && <Banner endpoint={endpoint} notice={sent} tell={tellSent} />}
      {!isChat(endpoint) && <Signing endpoint={endpoint} />}
      {state === 'active' && (
        <section className={css.part}>
          <div>
            <h2>{t.pause}</h2>
            <p>{t.pausedHelp}</p>
          </div>
          <Button isBusy={pause.isPending} onClick={() => pause.mutate()}>
            {t.pause}
          </Button>
        </section>
      )}
      <section className={css.part}>
        <div>
          <h2>{t.delete}</h2>
          <p>{words.deleteHelp}</p>
        </div>
        <Button look="danger" onClick={() => setDeleting(true)}>
          {t.delete}
        </Button>
      </section>
      {isDeleting && (
        <Dialog
          title={t.ask(t.delete)}
          confirm={t.delete}
          danger
          action={remove}
          onClose={() => setDeleting(false)}
        >
          <p>{words.deleteHelp}</p>
        </Dialog>
      )}
    </>
  )
}

/** How requests are signed, and a way to replace the secret. */
function Signing({ endpoint }: { endpoint: Endpoint }) {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [isAsking, setAsking] = useState(false)
  const rotate = useAction({
    mutationFn: () => client.webhooks.rotateSecret(endpoint.id),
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
        secret={rotate.data?.secret}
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
