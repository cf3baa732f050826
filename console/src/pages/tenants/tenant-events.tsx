import { NativeSelect } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import { Panel } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { useLikelyStream } from '../../parts/use-likely-stream.ts'
import { useStreamNames } from '../../parts/use-stream-names.ts'
import { When } from '../../parts/when.tsx'
import css from '../overview/overview.module.css'

/** A customer's latest events in one stream, at first the `usual` or the most likely one. */
export function TenantEvents({ tenant, usual }: { tenant: string; usual: string | undefined }): ReactNode {
  const streams = useStreamNames()
  const [chosen, choose] = useState<string>()
  const likely = useLikelyStream(tenant, usual === undefined ? streams : [])
  const stream = chosen ?? usual ?? (likely === null ? streams[0] : likely) ?? ''
  const latest = useQuery({
    queryKey: ['tenant', tenant, 'events', stream],
    queryFn: ({ signal }) => client.stream(stream).search({ tenant, limit: 5, signal }),
    enabled: stream !== '',
  })
  if (stream === '') return null
  const choice = (
    <NativeSelect
      size="xs"
      aria-label="Events of"
      data={[...new Set([...streams, stream])]}
      value={stream}
      onChange={({ target }) => choose(target.value)}
    />
  )
  return (
    <Panel title="Latest events" actions={choice}>
      <Answer query={latest} rows={2}>
        {({ events }) => (
          <ul className={css.rows}>
            {events.length === 0 && (
              <li>
                <small>None in this stream.</small>
              </li>
            )}
            {events.map(({ offset, type, publishedAt }) => (
              <li key={offset}>
                <Link to="/streams/$stream" params={{ stream }} search={{ tenant, event: String(offset) }}>
                  {type}
                </Link>
                <When at={publishedAt} />
              </li>
            ))}
          </ul>
        )}
      </Answer>
    </Panel>
  )
}
