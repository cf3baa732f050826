import { Button, Group, NativeSelect, Stack } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { span } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { isHeldUp } from '../../parts/recovery.ts'
import { problemText, sentence } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import { sayProblem } from '../../parts/toast.ts'
import { typesOf } from '../../parts/types-of.ts'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import { SendButtons } from './send-buttons.tsx'
import css from './webhook.module.css'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

const plainType = 'millrace.test'

/** Sends a test event, and shows the response. If the webhook's types have examples, it asks which one. */
export function TestButton({ webhook }: { webhook: Webhook }): ReactNode {
  const { id, stream } = webhook
  const catalogue = useQuery({
    queryKey: ['stream', stream, 'types'],
    queryFn: ({ signal }) => client.eventTypes.list(stream, { signal }),
    enabled: useMay()('read'),
    refetchInterval: false,
  })
  const types = typesOf(webhook, catalogue.data).filter(({ example }) => example !== null)
  const [isAsking, setAsking] = useState(false)
  const [type, setType] = useState(plainType)
  const chosen = types.find((one) => one.type === type && type !== plainType)
  const { mutate, isPending, data, error, reset } = useAction({
    mutationFn: () => client.webhooks.test(id, type === plainType ? {} : { type }),
    onError: isAsking ? undefined : sayProblem,
  })
  const close = (): void => {
    setAsking(false)
    setType(plainType)
    reset()
  }
  return (
    <>
      <Button
        variant="default"
        loading={isPending && !isAsking}
        disabled={catalogue.isLoading}
        onClick={() => (types.length > 0 ? setAsking(true) : mutate())}
      >
        Send a test event
      </Button>
      <Dialog opened={isAsking || data !== undefined} onClose={close} title="Test event" size="lg">
        <Stack gap="md">
          {isAsking && (
            <Group align="end">
              <NativeSelect
                label="Event type"
                description="The example of a type is signed like a real event, so the endpoint may act on it"
                flex={1}
                data={[...new Set([plainType, ...types.map((one) => one.type)])]}
                value={type}
                disabled={isPending}
                onChange={({ target }) => {
                  setType(target.value)
                  reset()
                }}
              />
              <Button size="sm" loading={isPending} onClick={() => mutate()}>
                Send
              </Button>
            </Group>
          )}
          {chosen !== undefined && <Json text={JSON.stringify(chosen.example)} />}
          {error !== null && <p role="alert">{problemText(error)}</p>}
          {data !== undefined && <Outcome {...data} />}
          {data?.delivered && isHeldUp(webhook) && (
            <Group gap="sm">
              <SendButtons webhook={webhook} />
            </Group>
          )}
        </Stack>
      </Dialog>
    </>
  )
}

/** What became of the last test, and when that was: it says nothing about the endpoint now. */
export function LastTest({ at, delivered, status, error }: NonNullable<Webhook['lastTest']>): ReactNode {
  return (
    <span className={css.about} title={error}>
      Last test {delivered ? 'accepted' : 'failed'} <When at={at} /> ({status ?? error})
    </span>
  )
}

function Outcome(outcome: Awaited<ReturnType<typeof client.webhooks.test>>): ReactNode {
  const { delivered, status, durationMs, error, answer, formatError } = outcome
  return (
    <div className={css.answer} role="status">
      {formatError === undefined ? (
        <>
          <Status tone={delivered ? 'good' : 'bad'}>
            {status === undefined ? 'No response' : `Response ${status}`} after {span(durationMs)}
          </Status>
          {error !== undefined && <p>{sentence(error)}</p>}
          {answer && <pre tabIndex={0}>{answer}</pre>}
        </>
      ) : (
        <>
          <Status tone="bad">The format has made no request</Status>
          <pre tabIndex={0}>{formatError}</pre>
        </>
      )}
    </div>
  )
}
