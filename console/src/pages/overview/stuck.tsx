import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { Advice } from '../../parts/advice.tsx'
import { Notice } from '../../parts/notice.tsx'
import { Panel } from '../../parts/page.tsx'
import css from './overview.module.css'

type Item = Overview['stuck'][number]

/** The overview has this many, warnings first. */
const mostItems = 20

/** What only a person can move. Notes may be on purpose, so they are no alert. */
export function Stuck({ stuck, level }: Pick<Overview, 'stuck'> & Pick<Item, 'level'>): ReactNode {
  const items = stuck.filter((item) => item.level === level)
  if (items.length === 0) return null
  const list = (
    <ul className={css.stuck}>
      {items.map((item) => (
        <li key={`${item.kind} ${item.name} ${item.summary}`}>
          <p>
            The {item.kind} <OwnerLink {...item} /> {item.summary}.
          </p>
          <Advice text={item.advice} />
        </li>
      ))}
      {stuck.length >= mostItems && stuck.at(-1)?.level === level && (
        <li>Only the first {mostItems} are shown.</li>
      )}
    </ul>
  )
  return level === 'note' ? (
    <Panel title="Waiting, perhaps on purpose">
      <div className={css.notes}>{list}</div>
    </Panel>
  ) : (
    <Notice title="Work is stuck until you act" tone="warn">
      {list}
    </Notice>
  )
}

function OwnerLink({ kind, name }: Item): ReactNode {
  if (kind === 'job')
    return (
      <Link to="/jobs/$job" params={{ job: name }}>
        {name}
      </Link>
    )
  if (kind === 'queue')
    return (
      <Link to="/queues/$queue" params={{ queue: name }}>
        {name}
      </Link>
    )
  if (kind === 'stream')
    return (
      <Link to="/streams/$stream" params={{ stream: name }}>
        {name}
      </Link>
    )
  return <strong>{name}</strong>
}
