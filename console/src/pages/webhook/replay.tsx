import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { count } from '../../parts/format.ts'
import { localSpan } from '../../parts/local-span.ts'
import { problemText } from '../../parts/states.tsx'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useAction } from '../../parts/use-action.ts'
import { standstillOf, useStandstill } from '../../parts/use-standstill.ts'
import { usePlaceField } from './place-field.tsx'
import { delayWords } from './resend-progress.tsx'

/** Sends a webhook's events again, and says first what that costs. It never skips one. */
export function Replay({ webhook, close }: { webhook: Webhook; close: () => void }): ReactNode {
  const { id } = webhook
  const standstill = useStandstill(webhook)
  const { field, place } = usePlaceField(['time', 'offset'], {
    time: 'Published since',
    offset: 'After offset',
  })
  const target = place && { ...place, direction: 'back' as const }
  const estimate = useQuery({
    queryKey: ['resend estimate', id, place],
    queryFn: ({ signal }) => client.webhooks.seek(id, { ...target!, dryRun: true }, { signal }),
    enabled: target !== undefined,
    placeholderData: undefined,
    refetchInterval: ({ state }) => state.data === undefined && 5_000,
    staleTime: 'static',
    gcTime: 0,
  })
  const { mutate, isPending, error } = useAction({
    async mutationFn() {
      // first, because a failure after the seek would ask for a second one
      const stopped = standstillOf(await client.webhooks.get(id))
      await client.webhooks.seek(id, target!)
      return stopped
    },
    onSuccess(stopped) {
      say(`The events are queued to be sent again. ${stopped ?? ''}`)
      close()
    },
    onError: closeIfOutdated(close),
  })
  const problem = error ?? estimate.error
  return (
    <DialogForm
      label="Send again"
      submit={() => mutate()}
      isPending={isPending}
      disabled={estimate.data === undefined || isEmpty(estimate.data)}
      problem={problem && problemText(problem)}
      close={close}
    >
      <p>
        Choose where to start. Every later event that the stream still keeps is sent: also those that were
        delivered or skipped, and those from before the webhook was added. Events that retention has deleted
        can’t be sent. {standstill}
      </p>
      {field}
      <p role="status">
        {estimate.isLoading
          ? 'Counting events …'
          : estimate.data && <Cost webhook={webhook} {...estimate.data} />}
      </p>
    </DialogForm>
  )
}

interface Estimate {
  count: number
  capped: boolean
  waitMs: number | null
}

function isEmpty({ count: events, capped }: Estimate): boolean {
  return events === 0 && !capped
}

function Cost({ webhook, ...estimate }: Estimate & { webhook: Webhook }): ReactNode {
  if (isEmpty(estimate)) return 'There is nothing to send again from there. Waiting events keep their turn.'
  const { count: events, capped, waitMs } = estimate
  const amount = `${capped ? 'more than ' : ''}${count(events)} ${events === 1 ? 'event' : 'events'}`
  const wait = waitMs === null ? null : localSpan(Math.max(2_000, waitMs), 'en')
  return (
    <>
      <b>
        This sends {amount} again{webhook.filter !== null && ', minus those that the filter drops'}.
      </b>{' '}
      {capped && 'Counting has stopped there. '}
      {wait === null
        ? 'The endpoint’s pace isn’t known, so there is no estimate.'
        : `That takes ${capped ? 'more than' : 'about'} ${wait}.`}{' '}
      {delayWords[webhook.ordering]} You can stop it at any time. Each event keeps its <code>webhook-id</code>
      , so a receiver that drops known ids will ignore those that it already has.
    </>
  )
}
