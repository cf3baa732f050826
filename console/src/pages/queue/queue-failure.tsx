import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type QueueStats } from '../../api.ts'
import { FailureNotice } from '../../parts/failure-notice.tsx'

/** Why the messages of a queue fail. */
export function QueueFailure({ stats: { name: queue, dead, target } }: { stats: QueueStats }): ReactNode {
  const { data } = useQuery({
    queryKey: ['queue', queue, 'failure'],
    queryFn: ({ signal }) => client.queue(queue).failure({ signal }),
  })
  if (!data) return null
  return (
    <FailureNotice failure={data} url={target?.url}>
      {dead > 0 && (
        <Link to="/queues/$queue/dead" params={{ queue }}>
          Show the dead letters
        </Link>
      )}
    </FailureNotice>
  )
}
