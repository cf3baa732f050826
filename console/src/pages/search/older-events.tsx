import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Matches } from '../../api.ts'
import { Panel } from '../../parts/page.tsx'
import css from '../overview/overview.module.css'

/** Where the search by key has stopped, and how to go on. */
export function OlderEvents({ byKey: { key, tenant, cappedStreams } }: Pick<Matches, 'byKey'>): ReactNode {
  if (cappedStreams.length === 0) return null
  return (
    <Panel title="Older events may have this key">
      <ul className={css.rows}>
        {cappedStreams.map((stream) => (
          <li key={stream}>
            <Link to="/streams/$stream" params={{ stream }} search={{ key, tenant: tenant ?? undefined }}>
              Search {stream} for the exact key
            </Link>
            <span aria-hidden>→</span>
          </li>
        ))}
      </ul>
      {tenant === null && (
        <p className={css.hint}>To look much further back, put the tenant’s id first, as in “acme {key}”.</p>
      )}
    </Panel>
  )
}
