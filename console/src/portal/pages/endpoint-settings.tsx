import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { refresh, useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Notice, type NoticeProps } from '../parts/notice.tsx'
import { Page } from '../parts/page.tsx'
import { Answer, problemText } from '../parts/states.tsx'
import { goTo } from '../route.ts'
import { useTexts } from '../texts/texts.ts'
import { EndpointFailure } from './endpoint-failure.tsx'
import { EndpointForm } from './endpoint-form.tsx'
import { useEndpoint } from './endpoint.tsx'
import css from './endpoint-settings.module.css'
import { SecretPanel, VerifyCode } from './secret-panel.tsx'

/** Changes an endpoint, its secret and whether it is there at all. */
export function EndpointSettings({ id }: { id: string }) {
  const t = useTexts()
  const endpoint = useEndpoint(id)
  return (
    <Page title={t.settings} back={{ to: `#/endpoints/${id}`, label: endpoint.data?.url ?? t.endpoints }}>
      <Answer query={endpoint}>{(found) => <Settings endpoint={found} />}</Answer>
    </Page>
  )
}

function Settings({ endpoint }: { endpoint: Endpoint }) {
  const { id, state, signature } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const [notice, tell] = useState<NoticeProps>()
  const [isDeleting, setDeleting] = useState(false)
  const onError = (error: Error): void => tell({ tone: 'bad', title: problemText(t, error) })
  const rotate = useMutation({ mutationFn: () => client.webhooks.rotateSecret(id), onError })
  const pause = useMutation({
    mutationFn: () => client.webhooks.pause(id),
    onSuccess() {
      refresh()
      goTo('endpoints', id)
    },
    onError,
  })
  const remove = useMutation({
    mutationFn: () => client.webhooks.delete(id),
    onSuccess() {
      refresh()
      goTo()
    },
    onError,
  })
  return (
    <>
      {notice !== undefined && <Notice {...notice} />}
      <EndpointForm
        of={endpoint}
        submit={t.save}
        save={async (input) => {
          const saved = await client.webhooks.update(id, input)
          tell({ title: t.saved })
          return saved
        }}
      />
      {notice?.title === t.saved && (
        <EndpointFailure
          endpoint={endpoint}
          tell={(told) => (told.tone === 'bad' ? tell(told) : goTo('endpoints', id))}
        />
      )}
      <section className={css.part}>
        {rotate.data === undefined ? (
          <>
            <div>
              <h2>{t.secret}</h2>
              <p>{t.newSecretHelp}</p>
            </div>
            <Button disabled={rotate.isPending} onClick={() => rotate.mutate()}>
              {t.newSecret}
            </Button>
          </>
        ) : (
          <SecretPanel made={rotate.data} />
        )}
      </section>
      {rotate.data === undefined && signature === 'v1' && <VerifyCode />}
      {signature === 'v2a' && (
        <section className={css.part}>
          <h2>{t.endpointId}</h2>
          <code>{id}</code>
        </section>
      )}
      {state === 'active' && (
        <section className={css.part}>
          <div>
            <h2>{t.pause}</h2>
            <p>{t.pausedHelp}</p>
          </div>
          <Button disabled={pause.isPending} onClick={() => pause.mutate()}>
            {t.pause}
          </Button>
        </section>
      )}
      <section className={css.part}>
        <div>
          <h2>{t.delete}</h2>
          <p>{t.deleteHelp}</p>
        </div>
        <Button look="danger" onClick={() => setDeleting(true)}>
          {t.delete}
        </Button>
      </section>
      {isDeleting && (
        <Dialog
          title={`${t.delete}?`}
          confirm={t.delete}
          danger
          isBusy={remove.isPending}
          onSubmit={() => remove.mutateAsync()}
          onClose={() => setDeleting(false)}
        >
          <p>{t.deleteHelp}</p>
        </Dialog>
      )}
    </>
  )
}
