import { Switch } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { client, queries, type StreamInfo } from '../../api.ts'
import form from '../../parts/form.module.css'
import { Notice } from '../../parts/notice.tsx'
import { Panel } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { say, sayProblem } from '../../parts/toast.ts'
import { useAction } from '../../parts/use-action.ts'
import { RetentionForm } from './retention-form.tsx'
import { isOwnStream, useStreamRights } from './stream-rights.ts'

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
          {!isOwnStream(stream) && (
            <Panel title="AI agents">
              <AgentSwitch stream={stream} open={agents} />
            </Panel>
          )}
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
  const { mayDescribe } = useStreamRights(stream)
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
        disabled={!mayDescribe}
        onChange={(event) => mutate(event.currentTarget.checked)}
        label="Let AI agents read this stream and subscribe to it"
        description="They connect to /mcp with an API key. Switching it off ends their subscriptions."
      />
    </div>
  )
}
