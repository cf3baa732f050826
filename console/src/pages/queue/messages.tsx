import { Group, SegmentedControl } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { getRouteApi } from '@tanstack/react-router'
import { useState } from 'react'
import { client, type QueueStats, type WaitingMessage } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { errorLine } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { LeftOut } from '../../parts/left-out.tsx'
import { Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import css from './queue.module.css'
import { Dialog } from '../../parts/dialog.tsx'

const mostShown = 100
const route = getRouteApi('/queues/$queue')

const states = {
  ready: {
    label: 'Ready',
    empty: 'No messages ready',
    about: 'Messages that workers can claim now show up here.',
    due: '',
  },
  leased: {
    label: 'In progress',
    empty: 'No messages in progress',
    about: 'Messages that workers are processing show up here.',
    due: 'Lease ends',
  },
  delayed: {
    label: 'Delayed',
    empty: 'No delayed messages',
    about: 'Messages that are due later, or wait for a retry, show up here.',
    due: 'Due',
  },
  blocked: {
    label: 'Blocked',
    empty: 'No blocked messages',
    about: 'Messages that wait for an earlier one with the same key show up here.',
    due: '',
  },
}

/** The next messages of a state, in the order in which they come up. */
export function Messages({ stats }: { stats: QueueStats }) {
  const queue = stats.name
  // chosen once, so that the view doesn't jump while messages move
  const [first] = useState(
    () => (['ready', 'delayed', 'leased'] as const).find((one) => stats[one] > 0) ?? 'ready',
  )
  const search = route.useSearch()
  const navigate = route.useNavigate()
  const state =
    search.state !== undefined && search.state in states ? (search.state as keyof typeof states) : first
  const messages = useQuery({
    queryKey: ['queue', queue, 'messages', state],
    queryFn: ({ signal }) => client.queue(queue).peek(state, { limit: mostShown, signal }),
  })
  return (
    <>
      <div>
        <SegmentedControl
          value={state}
          onChange={(next) => void navigate({ to: '.', search: { state: next } })}
          aria-label="State"
          data={Object.entries(states).map(([value, { label }]) => ({ value, label }))}
        />
      </div>
      <Panel>
        <Answer query={messages}>
          {(found) =>
            found.length === 0 ? (
              <Empty title={states[state].empty}>{states[state].about}</Empty>
            ) : (
              <List queue={queue} messages={found} due={states[state].due} />
            )
          }
        </Answer>
        {messages.data?.length === mostShown && (
          <LeftOut>Only the first {mostShown} messages are shown.</LeftOut>
        )}
      </Panel>
    </>
  )
}

function List({ queue, messages, due }: { queue: string; messages: WaitingMessage[]; due: string }) {
  const [shown, setShown] = useState<WaitingMessage>()
  return (
    <>
      <table className={table.table}>
        <thead>
          <tr>
            <th className={table.narrow}>Message</th>
            <th className={table.wide}>Key</th>
            <th>Data</th>
            <th className={`${table.number} ${table.wide}`}>Attempts</th>
            <th className={table.narrow}>{due === '' ? 'Sent' : due}</th>
          </tr>
        </thead>
        <tbody>
          {messages.map((message) => (
            <tr key={message.id}>
              <td className={table.narrow}>
                <button
                  type="button"
                  className={`${css.open} ${table.main}`}
                  onClick={() => setShown(message)}
                >
                  {message.type ?? message.id}
                </button>
              </td>
              <td className={table.wide}>{message.key}</td>
              <td className={`${table.cut} ${table.mono} ${table.quiet}`}>
                {message.dataText.slice(0, 200)}
                {message.lastError !== null && (
                  <div className={table.error}>{errorLine(message.lastError)}</div>
                )}
              </td>
              <td className={`${table.number} ${table.wide}`}>
                {message.attempts} of {message.maxAttempts}
              </td>
              <td className={table.narrow}>
                <When at={due === '' ? message.sentAt : (message.dueAt ?? message.sentAt)} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <Dialog
        opened={shown !== undefined}
        onClose={() => setShown(undefined)}
        title={`Message ${shown?.id ?? ''}`}
        size="lg"
      >
        {shown !== undefined && <Details queue={queue} listed={shown} close={() => setShown(undefined)} />}
      </Dialog>
    </>
  )
}

/** Follows the message, which a worker may claim or finish while somebody reads it. */
function Details({ queue, listed, close }: { queue: string; listed: WaitingMessage; close: () => void }) {
  const { id } = listed
  const messages = client.queue(queue)
  const message = useQuery({
    queryKey: ['queue', queue, 'message', id],
    queryFn: ({ signal }) => messages.get(id, { signal }),
    initialData: listed,
    gcTime: 0,
  })
  return (
    <Answer query={message}>
      {({ state, lastError, dataText }) => (
        <div className={css.details}>
          {lastError !== null && <p className={css.problem}>{lastError}</p>}
          <Json text={dataText} />
          {state !== 'leased' && (
            <Group gap="xs">
              {state === 'delayed' && (
                <Action
                  run={() => messages.update(id, { delayMs: 0 }).then(close)}
                  scopes={['manage', 'publish']}
                  done="The message is due now."
                >
                  Run now
                </Action>
              )}
              <Action run={() => messages.cancel(id).then(close)} done="Message deleted.">
                Cancel message
              </Action>
            </Group>
          )}
        </div>
      )}
    </Answer>
  )
}
