import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Matches } from '../../api.ts'
import { LeftOut } from '../../parts/left-out.tsx'
import { Panel } from '../../parts/page.tsx'
import css from '../overview/overview.module.css'

/** The server names this many streams. */
const mostStreams = 10

/** Where the search by key has stopped, and how to go on. */
export function OlderEvents({ byKey: { key, tenant, cappedStreams } }: Pick<Matches, 'byKey'>): ReactNode {
  if (cappedStreams.length === 0) return null
  return (
    <Panel title="Older events may have this key">
      <ul className={css.rows}>
        {cappedStreams.map((stream) => (
          <li key={stream}>
            <Link
              to="/streams/$stream"
              params={{ stream }}
              search={{ search: key, tenant: tenant ?? undefined }}
            >
              Search all of {stream}
            </Link>
            <span aria-hidden>→</span>
          </li>
        ))}
      </ul>
      {cappedStreams.length >= mostStreams && <LeftOut>Other streams may have it too.</LeftOut>}
      {tenant === null && (
        <LeftOut>To look much further back, add the tenant’s id, as in “acme 1042”.</LeftOut>
      )}
    </Panel>
  )
}
