import { Button } from '@mantine/core'
import { useState } from 'react'
import { client, type Webhook } from '../../api.ts'
import { Snippet } from '../../parts/copy.tsx'
import { hasCredentials } from '../../parts/credentials-form.ts'
import form from '../../parts/form.module.css'
import { Panel } from '../../parts/page.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { changeOf, WebhookFields, webhookFields } from '../webhooks/webhook-fields.tsx'
import { useAction } from '../../parts/use-action.ts'

const orders = {
  key: 'Events with the same key arrive in order.',
  stream: 'All events arrive in order.',
  none: 'Events arrive in any order.',
}

/** What of a webhook can be changed. */
export function Settings({ webhook }: { webhook: Webhook }) {
  const may = useMay()
  const { id, ordering, format, signature, publicKey } = webhook
  // what the fields began with: the webhook may have been changed elsewhere since
  const [shown, setShown] = useState(webhook)
  const [round, setRound] = useState(0)
  const { mutate, isPending, error } = useAction({
    mutationFn: async (given: FormData) => client.webhooks.update(id, differences(changeOf(given), shown)),
    onSuccess(next, given) {
      const typed = changeOf(given)
      // if a field kept its old text, the next save would undo what was changed elsewhere
      if (hasCredentials(typed) || Object.keys(differences(typed, next)).length > 0) setRound(round + 1)
      setShown(next)
      say('Saved.')
    },
  })
  const problems = useProblems(error, webhookFields)
  return (
    <Panel title="Settings">
      <form
        className={form.form}
        onSubmit={(event) => {
          event.preventDefault()
          mutate(new FormData(event.currentTarget))
        }}
      >
        <fieldset disabled={!may('manage', 'read')} style={{ display: 'contents' }}>
          <WebhookFields key={round} of={shown} problemAt={problems.at} />
          <p className={form.note}>
            {orders[ordering]} Bodies are in the format <code>{format}</code>, signed with{' '}
            <code>{signature}</code>. To change these, add another webhook.
          </p>
          {problems.rest !== null && (
            <p className={form.problem} role="alert">
              {problems.rest}
            </p>
          )}
          <div>
            <Button type="submit" loading={isPending}>
              Save
            </Button>
          </div>
        </fieldset>
      </form>
      {publicKey !== undefined && (
        <div className={form.form}>
          <p>
            Receivers verify signatures with this public key
            {signature === 'v2a' && ' and the endpoint id below it'}.
          </p>
          <Snippet text={publicKey} label="the public key" />
          {signature === 'v2a' && <Snippet text={id} label="the endpoint id" />}
        </div>
      )}
    </Panel>
  )
}

/** Only what was edited, so that nothing else is overwritten. */
function differences(change: ReturnType<typeof changeOf>, from: Webhook): Partial<typeof change> {
  const isEdited = ([name, value]: [string, unknown]): boolean =>
    JSON.stringify(value) !== JSON.stringify(from[name as keyof Webhook])
  return Object.fromEntries(Object.entries(change).filter(isEdited))
}
