import { Checkbox } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { problemText } from '../../parts/states.tsx'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useAction } from '../../parts/use-action.ts'
import { useSkip, type Place, type Skip, type Skipped } from '../../parts/use-skip.ts'
import { standstillOf, useStandstill } from '../../parts/use-standstill.ts'
import { usePlaceField } from './place-field.tsx'

interface SkipProps {
  webhook: Webhook
  close: () => void
}

/** Skips the waiting events up to a place of the user's choice. */
export function SkipEvents({ webhook, close }: SkipProps): ReactNode {
  const { field, by, place } = usePlaceField(['now', 'time', 'offset'], {
    time: 'Published before',
    offset: 'Up to offset',
  })
  const [skipRetries, setSkipRetries] = useState(false)
  return (
    <SkipForm webhook={webhook} close={close} until={by === 'now' ? by : place} skipRetries={skipRetries}>
      {field}
      <Checkbox
        label="Also skip retries"
        description="Otherwise, events that have failed are still retried, and those behind them follow"
        checked={skipRetries}
        onChange={(event) => setSkipRetries(event.currentTarget.checked)}
      />
    </SkipForm>
  )
}

/** Lets a webhook that stands still go on without its waiting events. */
export function SkipAndResume(props: SkipProps): ReactNode {
  return <SkipForm {...props} until="now" skipRetries resumes />
}

/** Counts first, and skips no more than it has counted. */
function SkipForm(
  props: SkipProps & {
    until: Place | 'now' | undefined
    skipRetries: boolean
    resumes?: boolean
    children?: ReactNode
  },
): ReactNode {
  const { webhook, close, until, skipRetries, resumes = false, children } = props
  const { id, resend } = webhook
  const standstill = useStandstill(webhook)
  // the count would not know the retries that a resend has put aside
  const skip = useSkip(client, webhook, { until: resend ? undefined : until, skipRetries })
  const { mutate, isPending, error } = useAction({
    async mutationFn() {
      const counted = skip.data!
      const outcome = outcomeText(counted, await counted.run())
      // somebody may have paused or resumed it since the page last asked
      const stopped = standstillOf(await (resumes ? client.webhooks.resume(id) : client.webhooks.get(id)))
      return resumes
        ? `Resumed. ${stopped ?? 'New events are sent.'} ${outcome}`
        : `${outcome} ${stopped ?? ''}`
    },
    onSuccess(message) {
      say(message)
      close()
    },
    onError: closeIfOutdated(close),
  })
  const problem = error ?? skip.error
  return (
    <DialogForm
      label={resumes ? 'Skip and resume' : 'Skip'}
      submit={() => mutate()}
      isPending={isPending}
      disabled={skip.data === undefined || (skip.data.isEmpty && !resumes)}
      problem={problem && problemText(problem)}
      close={close}
    >
      {children}
      <p role="status">
        {resend && 'Events are being sent again. Stop that first.'}
        {skip.isLoading && 'Counting events …'}
        {skip.data?.isEmpty &&
          (skip.data.retries === null
            ? 'There is nothing to skip.'
            : `Events that are being retried, or wait behind a retry: ${skip.data.retries}. “Also skip retries” includes them. There is nothing else to skip.`)}
        {skip.data?.isEmpty === false && (
          <>
            <b>Events that will be skipped: {skip.data.amount}.</b>{' '}
            {skipRetries && 'This includes retries, which are given up. '}
            {standstill === null && 'Some may still go out meanwhile. '}
            You can send them later, as long as the stream keeps them.
          </>
        )}
      </p>
    </DialogForm>
  )
}

function outcomeText(counted: Skip, skipped: Skipped): string {
  if (skipped === 'unknown') return 'The events were skipped, except any that had gone out by then.'
  if (skipped.isEmpty)
    return counted.isEmpty
      ? ''
      : 'Nothing was left to skip. The events have gone out or been skipped meanwhile.'
  return skipped.amount === counted.amount
    ? 'The events were skipped.'
    : `The count had changed meanwhile. Events that were skipped: ${skipped.amount}.`
}
