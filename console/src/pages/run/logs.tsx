import type { ReactNode } from 'react'
import { client, type LogLine, type Run } from '../../api.ts'
import { count, fullTime, shortTime } from '../../parts/format.ts'
import { Panel } from '../../parts/page.tsx'
import { Problem } from '../../parts/states.tsx'
import css from './record.module.css'
import { useRunQuery } from './use-run-query.ts'

interface Log {
  lines: LogLine[]
  cursor?: string
  /** How many lines came before these. */
  dropped: number
}

/** As many as a run keeps. */
const mostLines = 1_000

/** What a run has logged, while it does. It isn't there if it has logged nothing. */
export function Logs({ run }: { run: Run }): ReactNode {
  const query = useRunQuery<Log>(run, 'logs', (known, signal) =>
    readOn(run, known ?? { lines: [], dropped: 0 }, signal),
  )
  if (query.data === undefined)
    return query.isError && <Problem error={query.error} retry={() => void query.refetch()} />
  const { lines, dropped } = query.data
  if (lines.length === 0) return null
  return (
    <Panel
      title="Logs"
      actions={
        dropped > 0 && <small className={css.faint}>The first {count(dropped)} lines aren’t kept</small>
      }
    >
      <div className={css.tail} tabIndex={0} role="group" aria-label="Lines">
        <ol className={css.lines}>
          {lines.map((line, place) => (
            // oxlint-disable-next-line react/no-array-index-key -- this is its number in the whole log
            <Line key={dropped + place} line={line} />
          ))}
        </ol>
      </div>
    </Panel>
  )
}

async function readOn(run: Run, known: Log, signal: AbortSignal): Promise<Log> {
  const page = await client.job(run.job).logs(run.id, { after: known.cursor, limit: 500, signal })
  // lines before a gap would seem to lead up to those after it
  const all = page.dropped > 0 ? page.lines : [...known.lines, ...page.lines]
  const lines = all.slice(-mostLines)
  const total = known.dropped + known.lines.length + page.dropped + page.lines.length
  const log = { lines, cursor: page.cursor, dropped: total - lines.length }
  return page.next === null ? log : readOn(run, log, signal)
}

function Line({ line: { at, level, message, fields, step, attempt } }: { line: LogLine }): ReactNode {
  const origin = [step, attempt > 1 && `attempt ${attempt}`].filter(Boolean).join(', ')
  return (
    <li data-level={level}>
      <time dateTime={at} title={fullTime(new Date(at))}>
        {shortTime(new Date(at))}
      </time>
      <span className={css.level}>{level}</span>
      <p>
        {origin !== '' && <bdi className={css.faint}>[{origin}] </bdi>}
        <bdi>{message}</bdi>
        {fields !== null && <bdi className={css.faint}> {JSON.stringify(fields)}</bdi>}
      </p>
    </li>
  )
}
