import { SegmentedControl, VisuallyHidden } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import IconHistory from '@tabler/icons-react/icons/IconHistory'
import { useState } from 'react'
import { client, type Attempt } from '../../api.ts'
import { answerLine, fullTime, locationIn, shortTime, span } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { AttemptDetails, outcomes } from './attempt-details.tsx'
import css from './webhook.module.css'
import { Dialog } from '../../parts/dialog.tsx'

const route = getRouteApi('/webhooks/$id/attempts')
const known = ['delivered', 'retry', 'dead', 'disabled'] as const

/** What was tried, and what came back. */
export function Attempts({ id }: { id: string }) {
  const search = route.useSearch()
  const navigate = route.useNavigate()
  const outcome = known.find((one) => one === search.outcome)
  const attempts = useInfiniteQuery({
    queryKey: ['webhook', id, 'attempts', outcome],
    queryFn: ({ pageParam, signal }) =>
      client.webhooks.attempts(id, { outcome, cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <>
      <div className={css.tools}>
        <SegmentedControl
          value={outcome ?? ''}
          onChange={(next) => void navigate({ to: '.', search: { outcome: next } })}
          aria-label="Outcome"
          data={[
            { value: '', label: 'All' },
            { value: 'delivered', label: 'Delivered' },
            { value: 'retry', label: 'Failed' },
            { value: 'dead', label: 'Given up' },
          ]}
        />
      </div>
      <Panel>
        <Answer query={attempts}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.attempts)
            if (found.length > 0) return <List id={id} attempts={found} />
            return (
              <Empty icon={<IconHistory size={20} />} title="No attempts in the log">
                Recent attempts show up here, with their responses.
              </Empty>
            )
          }}
        </Answer>
        <More query={attempts} />
      </Panel>
    </>
  )
}

function List({ id, attempts }: { id: string; attempts: Attempt[] }) {
  const [shown, setShown] = useState<Attempt>()
  return (
    <>
      <table className={table.table}>
        <thead>
          <tr>
            <th className={table.narrow}>Time</th>
            <th>Outcome</th>
            <th>Response</th>
            <th className={table.wide}>
              <VisuallyHidden>Text of the answer</VisuallyHidden>
            </th>
            <th className={`${table.number} ${table.wide}`}>Took</th>
            <th className={`${table.number} ${table.wide}`}>Event</th>
            <th className={`${table.number} ${table.wide}`}>Attempt</th>
          </tr>
        </thead>
        <tbody>
          {attempts.map((attempt) => {
            const { at, outcome, status, error, answer, durationMs, offset, attempt: number } = attempt
            return (
              <tr key={attempt.id}>
                <td className={table.narrow} title={fullTime(new Date(at))}>
                  {shortTime(new Date(at))}
                </td>
                <td>
                  <Status tone={outcomes[outcome][0]}>{outcomes[outcome][1]}</Status>
                </td>
                <td>
                  <button
                    type="button"
                    className={`${css.open} ${table.main}`}
                    onClick={() => setShown(attempt)}
                  >
                    {status ?? error ?? 'none'}
                  </button>
                </td>
                <td className={`${table.cut} ${table.wide} ${table.quiet}`}>
                  {locationIn(error) ?? answerLine(status, answer)}
                </td>
                <td className={`${table.number} ${table.wide}`}>{span(durationMs)}</td>
                <td className={`${table.number} ${table.wide}`}>{offset}</td>
                <td className={`${table.number} ${table.wide}`}>
                  {attempt.early ? 'early' : number}
                  {attempt.afterTakeover && ', after a takeover'}
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
      <Dialog
        opened={shown !== undefined}
        onClose={() => setShown(undefined)}
        title={`Event ${shown?.offset ?? ''}`}
        size="lg"
      >
        {shown !== undefined && (
          <div className={css.delivery}>
            <AttemptDetails attempt={shown} />
            <p>
              <Link to="/webhooks/$id" params={{ id }} search={{ event: String(shown.offset) }}>
                Show the event
              </Link>
            </p>
          </div>
        )}
      </Dialog>
    </>
  )
}
