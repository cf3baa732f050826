/* oxlint-disable react/no-array-index-key -- the parts of an error never move, and can repeat */
import type { ReactNode } from 'react'
import type { FailedAttempt } from '../../api.ts'
import css from './record.module.css'

type Thrown = FailedAttempt['error']['causes'][number]

const isFrame = (line: string): boolean => /^\s+at /.test(line)
/** Of a package or the runtime. In a bundle, only their names tell the functions of Millrace that create errors. */
const foreign =
  /node_modules[\\/]|[ (](?:node|ext|cloudflare[\w-]{0,20}):|\b(?:errorFor|giveUp|retryAfter) \(/
const isOwnFrame = (line: string): boolean => isFrame(line) && /:\d/.test(line) && !foreign.test(line)

/** The innermost frame of the app's own code: `at charge (billing.ts:12:9)`. */
export function failingLine({ stack }: Thrown): string | undefined {
  return stack?.split('\n').find(isOwnFrame)?.trim()
}

/** An error with its frames. Those of packages and of the runtime are faint. */
export function Stack({ thrown }: { thrown: Thrown }): ReactNode {
  const { name, message, stack, fields } = thrown
  const frames = (stack ?? '').split('\n').filter(isFrame)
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
