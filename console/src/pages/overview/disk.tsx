import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { LeftOut } from '../../parts/left-out.tsx'
import { Panel } from '../../parts/page.tsx'
import css from './overview.module.css'

const mostStreams = 5

/** The size of the tables, and the streams that fill them. */
export function Disk({ disk }: Pick<Overview, 'disk'>): ReactNode {
  const unlimited = disk.streams.find(({ hasRetention, hasReset }) => !hasRetention && !hasReset)?.name
  return (
    <Panel title="Disk">
      <ul className={css.rows}>
        <li>
          <div>
            <strong>All tables</strong>
            <small>Streams without retention add about {size(disk.growthBytesPerDay)} a day</small>
          </div>
          <span>{size(disk.bytes)}</span>
        </li>
        {disk.streams.map(({ name, bytes, bytesPerDay, hasRetention, hasReset }) => (
          <li key={name}>
            <div>
              <Link to="/streams/$stream/settings" params={{ stream: name }}>
                {name}
              </Link>
              <small>
                {size(bytesPerDay)} a day,{' '}
                {hasRetention
                  ? 'with retention'
                  : hasReset
                    ? 'kept forever, so that a consumer can be rebuilt'
                    : 'kept forever'}
              </small>
            </div>
            <span>about {size(bytes)}</span>
          </li>
        ))}
      </ul>
      {disk.streams.length >= mostStreams && <LeftOut>These are the {mostStreams} largest streams.</LeftOut>}
      {unlimited !== undefined && (
        <div className={css.hint}>
          <p>The stream “{unlimited}” keeps its events forever. To set a limit, choose it above, or run:</p>
          <code>npx millrace retention --days 30 {unlimited.replace(/^-/, '-- -')}</code>
        </div>
      )}
    </Panel>
  )
}

const units = ['B', 'kB', 'MB', 'GB', 'TB']

function size(bytes: number): string {
  const power = Math.max(
    0,
    units.findLastIndex((_, index) => bytes >= 1000 ** index),
  )
  return `${Number((bytes / 1000 ** power).toPrecision(3))} ${units[power]}`
}
