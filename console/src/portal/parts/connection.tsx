import { useQuery } from '@tanstack/react-query'
import { useEffect, type ReactNode } from 'react'
import { useIsDown } from '../../parts/connection.ts'
import { isUnanswered, queries, useAccess } from '../api.ts'
import { useTexts } from '../texts/texts.ts'
import { Notice } from './notice.tsx'

/** Says that the server is down, if it is. Once it is back, what has failed meanwhile is loaded again. */
export function DownNotice({ className }: { className: string | undefined }): ReactNode {
  const t = useTexts()
  const isDown = useIsDown()
  useEffect(() => {
    if (!isDown) void queries.invalidateQueries({ predicate: ({ state }) => isUnanswered(state.error) })
  }, [isDown])
  return (
    <div className={isDown ? className : undefined} aria-live="polite">
      {isDown && (
        <Notice tone="warn" title={t.noAnswer}>
          <p>
            {t.outOfDate} {t.noAnswerHelp}
          </p>
        </Notice>
      )}
    </div>
  )
}

/** For a view that refreshes nothing, and so wouldn't notice that the server is down, or back. */
export function Heartbeat(): null {
  const { client } = useAccess()
  useQuery({
    queryKey: ['heartbeat'],
    queryFn: ({ signal }) => client.webhooks.list({ limit: 1, signal }).then(() => null),
    initialData: null,
    gcTime: 0,
  })
  return null
}
