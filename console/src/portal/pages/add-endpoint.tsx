import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { ButtonLink } from '../parts/button.tsx'
import { Page } from '../parts/page.tsx'
import { isFull, LimitReached } from '../parts/quota.tsx'
import { Loading } from '../parts/states.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { AddForm } from './endpoint-form.tsx'
import { SecretPanel } from './secret-panel.tsx'

/** Adds an endpoint, and shows its secret this once. */
export function AddEndpoint() {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [made, setMade] = useState<Endpoint & { secret: string }>()
  // asked once, so that no later answer takes away what the customer has typed
  const { data, isPending } = useQuery({
    queryKey: ['quota'],
    queryFn: ({ signal }) => client.webhooks.list({ limit: 50, signal }),
    enabled: ({ state }) => state.dataUpdateCount + state.errorUpdateCount === 0,
    gcTime: 0,
  })
  const back = { to: '#/', label: t.endpoints }
  if (made === undefined) {
    return (
      <Page title={t.addEndpoint} back={back}>
        {isPending ? (
          <Loading />
        ) : data?.quota && isFull(data.quota) ? (
          <LimitReached
            quota={data.quota}
            listed={data.next === null ? data.webhooks.length : data.quota.used}
          />
        ) : (
          <AddForm onAdded={setMade} />
        )}
      </Page>
    )
  }
  return (
    <Page key="made" title={words.added} back={back}>
      {isChat(made) ? <p>{words.chatAdded}</p> : <SecretPanel endpoint={made} secret={made.secret} isNew />}
      <div>
        <ButtonLink look="main" href={`#/endpoints/${made.id}`}>
          {words.toEndpoint}
        </ButtonLink>
      </div>
    </Page>
  )
}
