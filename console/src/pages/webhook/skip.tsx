import { Checkbox } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { problemText } from '../../parts/states.tsx'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useAction } from '../../parts/use-action.ts'
import { useSkip, type Place } from '../../parts/use-skip.ts'
import { useStandstill } from '../../parts/use-standstill.ts'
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
      await client.webhooks.seek(id, skip.data!.target)
      if (resumes) await client.webhooks.resume(id)
    },
    onSuccess() {
      say(resumes ? 'Resumed. New events are sent.' : `The events were skipped. ${standstill ?? ''}`)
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
        {skip.data?.isEmpty && 'There is nothing to skip.'}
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
