import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type QueueStats } from '../../api.ts'
import { Figure, Figures } from '../../parts/figures.tsx'
import { messageCount } from '../../parts/message-count.ts'
import { Page, Views } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { When } from '../../parts/when.tsx'
import { DeadLetters } from './dead-letters.tsx'
import { Messages } from './messages.tsx'
import { PauseButton } from './pause-button.tsx'
import { QueueFailure } from './queue-failure.tsx'
import { SendButton } from './send.tsx'
import { Settings } from './settings.tsx'

/** A queue: what is in it, its views, and one of them. */
function QueuePage({
  queue,
  children,
}: {
  queue: string
  children: ReactNode | ((stats: QueueStats) => ReactNode)
}) {
  const params = { queue }
  const stats = useQuery({
    queryKey: ['queue', queue],
    queryFn: ({ signal }) => client.queue(queue).stats({ signal }),
  })
  const known = stillTrue(stats)
  const leading = (state: string, label: string): ReactNode => (
    <Link to="/queues/$queue" params={params} search={{ state }}>
      {label}
    </Link>
  )
  return (
    <Page
      title={queue}
      under={{ label: 'Queues', to: '/queues' }}
      actions={
        <>
          {known !== undefined && <PauseButton queue={queue} paused={known.paused} />}
          <SendButton queue={queue} />
        </>
      }
    >
      <Answer query={stats}>
        {(found) => (
          <>
            {found.paused && <p role="status">Paused: its messages wait.</p>}
            <QueueFailure stats={found} />
            <Figures>
              <Figure
                label={leading('ready', 'Ready')}
                hint={
                  found.oldestReadyAt === null ? undefined : (
                    <>
                      oldest <When at={found.oldestReadyAt} />
                    </>
                  )
                }
              >
                {messageCount(found, 'ready')}
              </Figure>
              <Figure label={leading('leased', 'In progress')}>{messageCount(found, 'leased')}</Figure>
              <Figure label={leading('delayed', 'Delayed')}>{messageCount(found, 'delayed')}</Figure>
              <Figure label={leading('blocked', 'Blocked')}>{messageCount(found, 'blocked')}</Figure>
              <Figure
                label={
                  <Link to="/queues/$queue/dead" params={params}>
                    Dead letters
                  </Link>
                }
                tone={found.dead > 0 ? 'bad' : undefined}
              >
                {messageCount(found, 'dead')}
              </Figure>
            </Figures>
            <Views label="Views of the queue">
              <Link to="/queues/$queue" params={params} activeOptions={{ exact: true, includeSearch: false }}>
                Messages
              </Link>
              <Link to="/queues/$queue/dead" params={params}>
                Dead letters
              </Link>
              <Link to="/queues/$queue/settings" params={params}>
                Settings
              </Link>
            </Views>
            {typeof children === 'function' ? children(found) : children}
          </>
        )}
      </Answer>
    </Page>
  )
}

const messagesRoute = getRouteApi('/queues/$queue')
const deadRoute = getRouteApi('/queues/$queue/dead')
const settingsRoute = getRouteApi('/queues/$queue/settings')

export function MessagesView() {
  const { queue } = messagesRoute.useParams()
  return <QueuePage queue={queue}>{(stats) => <Messages stats={stats} />}</QueuePage>
}

export function DeadLettersView() {
  const { queue } = deadRoute.useParams()
  return (
    <QueuePage queue={queue}>
      <DeadLetters queue={queue} />
    </QueuePage>
  )
}

export function SettingsView() {
  const { queue } = settingsRoute.useParams()
  return <QueuePage queue={queue}>{(stats) => <Settings stats={stats} />}</QueuePage>
}
