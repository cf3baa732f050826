import { useInfiniteQuery } from '@tanstack/react-query'
import { Stack } from '@mantine/core'
import IconArrowsSplit2 from '@tabler/icons-react/icons/IconArrowsSplit2'
import { useState } from 'react'
import { client } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { count } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { QueueViews } from '../queues/queue-views.tsx'
import { BindQueue } from './bind-queue.tsx'
import css from './topics.module.css'
import { Dialog } from '../../parts/dialog.tsx'

/** Which queues get a copy of what is published to a topic. */
export function TopicsPage() {
  const topics = useInfiniteQuery({
    queryKey: ['topics'],
    queryFn: ({ pageParam, signal }) => client.topics({ cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const [shown, show] = useState<string>()
  return (
    <Page title="Topics" actions={<BindQueue />}>
      <QueueViews />
      <Panel>
        <Answer query={topics}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.topics)
            if (found.length > 0) return <List topics={found} show={show} />
            return (
              <Empty icon={<IconArrowsSplit2 size={20} />} title="No topics yet" actions={<BindQueue />}>
                A topic copies each message to every queue that is bound to it. Bind a queue to create one.
              </Empty>
            )
          }}
        </Answer>
        <More query={topics} />
      </Panel>
      <Dialog opened={shown !== undefined} onClose={() => show(undefined)} title={shown}>
        {shown !== undefined && <Queues topic={shown} />}
      </Dialog>
    </Page>
  )
}

function List(props: { topics: { topic: string; queues: number }[]; show: (topic: string) => void }) {
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th className={table.number}>Queues</th>
        </tr>
      </thead>
      <tbody>
        {props.topics.map(({ topic, queues }) => (
          <tr key={topic}>
            <td>
              <button type="button" className={`${css.open} ${table.main}`} onClick={() => props.show(topic)}>
                {topic}
              </button>
            </td>
            <td className={table.number}>{count(queues)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function Queues({ topic }: { topic: string }) {
  const queues = useInfiniteQuery({
    queryKey: ['topic', topic],
    queryFn: ({ pageParam, signal }) => client.topic(topic).queues({ cursor: pageParam, limit: 500, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
    select: ({ pages }) => pages.flatMap((page) => page.queues),
  })
  return (
    <Stack gap="md">
      <Answer query={queues} rows={2}>
        {(names) =>
          names.length === 0 ? (
            <p>No queues are bound to this topic.</p>
          ) : (
            <ul className={css.queues} aria-label="Queues">
              {names.map((queue) => (
                <li key={queue}>
                  {queue}
                  <Action
                    size="compact-xs"
                    run={() => client.topic(topic).unbind(queue)}
                    done={`${queue} is unbound.`}
                  >
                    Unbind
                  </Action>
                </li>
              ))}
            </ul>
          )
        }
      </Answer>
      <More query={queues} />
    </Stack>
  )
}
