import { Checkbox, SegmentedControl, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { count } from '../../parts/format.ts'
import { localSpan } from '../../parts/local-span.ts'
import { problemText } from '../../parts/states.tsx'
import { say } from '../../parts/toast.ts'
import { useStandstill } from '../../parts/use-standstill.ts'
import { useAction } from '../../parts/use-action.ts'

type Target = { offset: number } | { time: Date }

/** Moves a webhook back or forward, and says first what that costs. */
export function Replay({ webhook, close }: { webhook: Webhook; close: () => void }): ReactNode {
  const { id } = webhook
  const standstill = useStandstill(webhook)
  const [by, setBy] = useState('time')
  const [place, setPlace] = useState('')
  const [skipRetries, setSkipRetries] = useState(false)
  const target = targetOf(by, place)
  const estimate = useEstimate(id, by === 'now' ? undefined : target)
  const { mutate, isPending, error } = useAction({
    async mutationFn(chosen: Target) {
      const offset = await client.webhooks.seek(id, { ...chosen, skipRetries })
      const earlier = skipRetries
        ? 'Earlier retries were given up.'
        : stillWaiting(await client.webhooks.get(id))
      say(`${earlier} The webhook continues after offset ${count(offset)}. ${standstill ?? ''}`)
      close()
    },
  })
  const problem = error ?? estimate.error
  return (
    <DialogForm
      label="Start from there"
      submit={() => target && mutate(target)}
      isPending={isPending}
      disabled={target === undefined || estimate.isCounting}
      problem={problem && problemText(problem)}
      close={close}
    >
      <p>
        Choose where to start. Every event after that is sent, even if it was delivered before. {standstill}
      </p>
      <SegmentedControl
        value={by}
        onChange={(next) => {
          setBy(next)
          setPlace('')
        }}
        data={[
          { value: 'time', label: 'By time' },
          { value: 'offset', label: 'By offset' },
          { value: 'now', label: 'From now on' },
        ]}
      />
      {by !== 'now' && (
        <TextInput
          key={by}
          {...fields[by as keyof typeof fields]}
          onChange={(event) => setPlace(event.currentTarget.value)}
          required
        />
      )}
      <p role="status">
        {estimate.isCounting
          ? 'Counting events …'
          : estimate.data && <Cost webhook={webhook} {...estimate.data} />}
      </p>
      <Checkbox
        label="Skip earlier retries"
        description={`They are given up, and you can send them later. ${stillWaiting(webhook)}`}
        checked={skipRetries}
        onChange={(event) => setSkipRetries(event.currentTarget.checked)}
      />
    </DialogForm>
  )
}

const fields = {
  time: { label: 'Published since', type: 'datetime-local', step: 1 },
  offset: { label: 'After offset', inputMode: 'numeric', pattern: '\\d+' },
} as const

/** Undefined: the field is empty, or can't be read. */
function targetOf(by: string, place: string): Target | undefined {
  if (by === 'offset') return /^\d+$/.test(place) ? { offset: Number(place) } : undefined
  // any future time means after the last event, whatever this browser's clock says
  const time = new Date(by === 'now' ? '9999-01-01' : place)
  return Number.isNaN(time.getTime()) ? undefined : { time }
}

interface Estimate {
  count: number
  capped: boolean
  waitMs: number | null
}

/** Counts once the typing has paused. It never returns the count of an earlier target. */
function useEstimate(
  id: string,
  target: Target | undefined,
): { isCounting: boolean; data?: Estimate; error: Error | null } {
  const key = JSON.stringify(target ?? null)
  const [settledKey] = useDebouncedValue(key, 300)
  const { data, error, isPending } = useQuery({
    queryKey: ['resend estimate', id, key],
    queryFn: ({ signal }) => client.webhooks.seek(id, { ...target!, dryRun: true }, { signal }),
    enabled: target !== undefined && key === settledKey,
    placeholderData: undefined,
    refetchInterval: false,
    staleTime: 'static',
    gcTime: 0,
  })
  return { isCounting: target !== undefined && isPending, data, error }
}

function Cost({ webhook, count: events, capped, waitMs }: Estimate & { webhook: Webhook }): ReactNode {
  if (events === 0 && !capped) return 'No event is sent again.'
  const amount = `${capped ? 'more than ' : ''}${count(events)} ${events === 1 ? 'event' : 'events'}`
  const wait = waitMs === null ? null : localSpan(Math.max(2_000, waitMs), 'en')
  return (
    <>
      <b>
        This sends {amount} again{webhook.filter !== null && ', minus those that the filter drops'}.
      </b>{' '}
      {capped && 'Counting has stopped there. '}
      {wait === null
        ? 'New events wait until the resend is done. The endpoint’s pace isn’t known, so there is no estimate.'
        : `New events wait until the resend is done: ${capped ? 'more than' : 'about'} ${wait}.`}{' '}
      You can stop it at any time. Each event keeps its <code>webhook-id</code>, so a receiver that drops
      known ids will ignore those that it already has.
    </>
  )
}

function stillWaiting({ retrying, blocked, deliveriesCapped }: Webhook): string {
  const waiting = retrying + blocked
  if (waiting === 0) return ''
  return `${deliveriesCapped ? 'At least ' : ''}${count(waiting)} ${waiting === 1 ? 'event still waits' : 'events still wait'} for a retry.`
}
