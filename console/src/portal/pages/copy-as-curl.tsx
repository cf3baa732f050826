import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { CurlDetails, CurlForm } from '../../parts/curl-form.tsx'
import { takesType } from '../../parts/types-of.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Select, TextField } from '../parts/fields.tsx'
import { Problem } from '../parts/problem.tsx'
import { Answer } from '../parts/states.tsx'
import { useDeveloperTexts } from '../texts/developer-texts.ts'
import { useTexts } from '../texts/texts.ts'

/** A delivery as a command for the developer's own computer. Nobody writes a receiver for a chat. */
export function DeliveryAsCurl({ endpoint, offset }: { endpoint: Endpoint; offset: number }): ReactNode {
  const words = useDeveloperTexts()
  if (useAccess().readOnly || isChat(endpoint)) return null
  return (
    <CurlDetails title={words.title}>
      <Form endpoint={endpoint} subject={{ offset }} />
    </CurlDetails>
  )
}

/** The same for a type's example. One of the customer's endpoints gives it its format and signature. */
export function ExampleAsCurl({ type }: { type: string }): ReactNode {
  const words = useDeveloperTexts()
  if (useAccess().readOnly) return null
  return (
    <CurlDetails title={words.title}>
      <ChooseEndpoint type={type} />
    </CurlDetails>
  )
}

function ChooseEndpoint({ type }: { type: string }): ReactNode {
  const t = useTexts()
  const words = useDeveloperTexts()
  const { client } = useAccess()
  const [id, choose] = useState<string>()
  const endpoints = useQuery({
    queryKey: ['endpoints', 'all'],
    async queryFn({ signal }) {
      const all: Endpoint[] = []
      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await client.webhooks.list({ cursor, limit: 100, signal })
        all.push(...page.webhooks)
        cursor = page.next
      }
      return all
    },
    refetchInterval: false,
  })
  const offered = (endpoints.data ?? []).filter((one) => !isChat(one) && takesType(one, type))
  const endpoint = offered.find((one) => one.id === id) ?? offered[0]
  if (endpoint === undefined)
    return (
      <Answer query={endpoints}>
        {() => (
          <>
            <p>{words.needsEndpoint}</p>
            <p>
              <a href="#/add">{t.addEndpoint}</a>
            </p>
          </>
        )}
      </Answer>
    )
  return (
    <>
      <Select label={words.signedFor} value={endpoint.id} onChange={choose}>
        {offered.map((one) => (
          <option key={one.id} value={one.id}>
            {one.description ? `${one.description} (${one.url})` : one.url}
          </option>
        ))}
      </Select>
      <Form key={endpoint.id} endpoint={endpoint} subject={{ type }} />
    </>
  )
}

function Form(props: { endpoint: Endpoint; subject: { offset: number } | { type: string } }): ReactNode {
  const { endpoint, subject } = props
  const t = useTexts()
  const words = useDeveloperTexts()
  const { client } = useAccess()
  if (endpoint.suspended) return <p>{t.suspendedHelp}</p>
  const reasons = {
    CONFLICT: words.noRequest,
    NOT_FOUND: 'offset' in subject ? t.trimmed : t.gone,
  }
  return (
    <CurlForm words={words} sign={() => client.webhooks.sign(endpoint.id, subject)}>
      {({ input, addressProblem, isPending, error }) => (
        <>
          <TextField label={words.address} help={words.help} problem={addressProblem} {...input} />
          <Button type="submit" isBusy={isPending}>
            {words.copy}
          </Button>
          <Problem error={error} reasons={reasons} />
        </>
      )}
    </CurlForm>
  )
}
