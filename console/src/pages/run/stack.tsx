/* oxlint-disable react/no-array-index-key -- the parts of an error never move, and can repeat */
import type { ReactNode } from 'react'
import { framesOf, isOwnFrame, type Thrown } from './frames.ts'
import css from './record.module.css'

/** An error with its frames. Those of packages and of the runtime are faint. */
export function Stack({ thrown }: { thrown: Thrown }): ReactNode {
  const { name, message, fields } = thrown
  const frames = framesOf(thrown)
  const failing = frames.findIndex(isOwnFrame)
  return (
    <pre className={css.stack} tabIndex={0}>
      <strong>
        {name}: {message}
      </strong>
      {frames.map((frame, place) =>
        place === failing ? (
          <mark key={place}>{frame.trim()}</mark>
        ) : (
          <span key={place} className={isOwnFrame(frame) ? undefined : css.faint}>
            {frame.trim()}
          </span>
        ),
      )}
      {Object.keys(fields).length > 0 && <code>{JSON.stringify(fields)}</code>}
    </pre>
  )
}
