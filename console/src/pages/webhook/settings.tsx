import { Button } from '@mantine/core'
import { client, type Webhook } from '../../api.ts'
import { Snippet } from '../../parts/copy.tsx'
import form from '../../parts/form.module.css'
import { Panel } from '../../parts/page.tsx'
import { useEdits } from '../../parts/use-edits.ts'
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
  const mayChange = useMay()('manage', 'read')
  const { id, ordering, format, signature, publicKey } = webhook
  const { shown, key, ref, changesOf, restart } = useEdits(webhook, changeOf, settingsOf)
  const { mutate, isPending, error } = useAction({
    mutationFn: async (given: FormData) => client.webhooks.update(id, changesOf(given)),
    onSuccess(next) {
      restart(next)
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
        <fieldset key={key} ref={ref} disabled={!mayChange} style={{ display: 'contents' }}>
          <WebhookFields of={shown} problemAt={problems.at} />
        </fieldset>
        <p className={form.note}>
          {orders[ordering]} Bodies are in the format <code>{format}</code>, signed with{' '}
          <code>{signature}</code>. To change these, add another webhook.
        </p>
        {problems.rest !== null && (
          <p className={form.problem} role="alert">
            {problems.rest}
          </p>
        )}
        {mayChange && (
          <div>
            <Button type="submit" loading={isPending}>
              Save
            </Button>
          </div>
        )}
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

/** What the form shows. */
function settingsOf(webhook: Webhook): unknown[] {
  const names = [...webhookFields, 'secretHeaderNames', 'logAnswers', 'allTenants']
  return names.map((name) => webhook[name as keyof Webhook])
}
