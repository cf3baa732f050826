import { Button, NativeSelect, Switch, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { client, queries, type StreamInfo } from '../../api.ts'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { daysText } from '../../parts/format.ts'
import { Notice } from '../../parts/notice.tsx'
import { Panel } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { say, sayProblem } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'

/** What a stream forgets, and whether AI agents may follow it. */
export function Settings({ stream }: { stream: string }) {
  const info = useQuery({
    queryKey: ['stream', stream],
    queryFn: ({ signal }) => client.stream(stream).info({ signal }),
  })
  return (
    <Answer query={info}>
      {({ retention, agents, consumers }) => (
        <>
          <RebuildWarning consumers={consumers} />
          <Panel title="How long events are kept">
            <RetentionForm stream={stream} retention={retention} />
          </Panel>
          <Panel title="AI agents">
            <AgentSwitch stream={stream} open={agents} />
          </Panel>
        </>
      )}
    </Answer>
  )
}

function RebuildWarning({ consumers }: Pick<StreamInfo, 'consumers'>): ReactNode {
  const names = consumers.filter(({ managed }) => managed?.hasReset).map(({ name }) => name)
  if (names.length === 0) return null
  return (
    <Notice title={`A rebuild of ${names.join(', ')} needs every event`} tone="warn">
      <p>
        Leave both limits empty. Once an event is deleted, a rebuild or a new consumer gives incomplete
        tables, even if you keep unread events.
      </p>
    </Notice>
  )
}

function AgentSwitch({ stream, open }: { stream: string; open: boolean }) {
  const may = useMay()
  const { mutate, isPending, variables } = useAction({
    mutationFn: (next: boolean) => client.stream(stream).openToAgents(next),
    async onSuccess(_, next) {
      // until the page knows, the switch shows what was chosen
      await queries.invalidateQueries({ queryKey: ['stream', stream] })
      say(next ? 'Agents can subscribe now.' : 'Closed. Their subscriptions have ended.')
    },
    onError: sayProblem,
  })
  return (
    <div className={form.form}>
      <Switch
        checked={isPending ? variables : open}
        disabled={!may('manage')}
        onChange={(event) => mutate(event.currentTarget.checked)}
        label="Let AI agents read this stream and subscribe to it"
        description="They connect to /mcp with an API key. Switching it off ends their subscriptions."
      />
    </div>
  )
}

function RetentionForm({ stream, retention }: { stream: string; retention: StreamInfo['retention'] }) {
  const may = useMay()
  const { mutate, isPending } = useAction({
    async mutationFn(given: FormData) {
      const { duration, number } = formValues(given)
      const keepUnread = JSON.parse(given.get('keepUnread') as string) as boolean | null
      await client.stream(stream).configure({ ageMs: duration('days'), count: number('count'), keepUnread })
    },
    onSuccess: () => say('Saved.'),
    onError: sayProblem,
  })
  const { ageMs, count, keepUnread } = retention
  return (
    <form
      className={form.form}
      onSubmit={(event) => {
        event.preventDefault()
        mutate(new FormData(event.currentTarget))
      }}
    >
      <fieldset disabled={!may('manage')} style={{ display: 'contents' }}>
        <div className={form.pair}>
          <TextInput
            name="days"
            label="Days"
            description="Or a time such as 12 h. Empty: no limit"
            defaultValue={daysText(ageMs)}
          />
          <TextInput
            name="count"
            label="Newest events"
            description="Empty: no limit"
            inputMode="numeric"
            pattern="\d*"
            defaultValue={count ?? ''}
          />
        </div>
        <NativeSelect
          name="keepUnread"
          defaultValue={String(keepUnread)}
          label="Keep unread events"
          description="How long an expired event waits for a consumer or a webhook that has yet to receive it"
          data={[
            { value: 'null', label: 'Up to 90 days, except for disabled webhooks' },
            { value: 'true', label: 'Until all have received it' },
            { value: 'false', label: 'Not at all: they miss it' },
          ]}
        />
        <div>
          <Button type="submit" loading={isPending}>
            Save
          </Button>
        </div>
      </fieldset>
    </form>
  )
}
