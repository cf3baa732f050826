import { SegmentedControl } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { client, type Activity } from '../../api.ts'
import { count, minuteTime } from '../../parts/format.ts'
import { Panel } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import css from './activity.module.css'
import { Chart } from './chart.tsx'

type Span = Parameters<typeof client.activity>[0]

const minuteMs = 60_000

/** What was published and what was delivered, in the last hour or day. */
export function ActivityPanel() {
  const [span, setSpan] = useState<Span>('hour')
  const activity = useQuery({
    queryKey: ['activity', span],
    queryFn: ({ signal }) => client.activity(span, { signal }),
    refetchInterval: 15_000,
  })
  return (
    <Panel
      title="Activity"
      actions={
        <SegmentedControl
          size="xs"
          value={span}
          onChange={(next) => setSpan(next as Span)}
          aria-label="Time"
          data={[
            { value: 'hour', label: 'Last hour' },
            { value: 'day', label: 'Last day' },
          ]}
        />
      }
    >
      <Answer query={activity} rows={8}>
        {(data) => <Charts activity={data} />}
      </Answer>
    </Panel>
  )
}

/** Both charts have the same times: what is pointed at in one is pointed at in the other. */
function Charts({ activity: { from, stepMs, published, delivered, failed } }: { activity: Activity }) {
  const [pointed, point] = useState<number>()
  const timeOf = (step: number): string => minuteTime(new Date(Date.parse(from) + step * stepMs))
  const numberOf = (counts: readonly number[]): string => count(counts[pointed ?? -1] ?? sum(counts))
  const rateOf = (counts: readonly number[]) => (
    <span>
      {pointed === undefined ? `now ${count(recentRate(counts, stepMs))} a minute` : `at ${timeOf(pointed)}`}
    </span>
  )
  const shared = { timeOf, pointed, point }
  return (
    <div className={css.charts}>
      <figure>
        <figcaption>
          <h3>Events published</h3>
          <p>
            <strong>{numberOf(published)}</strong> {rateOf(published)}
          </p>
        </figcaption>
        <Chart {...shared} counts={published} label={`${count(sum(published))} events published`} />
      </figure>
      <figure>
        <figcaption>
          <h3>Deliveries</h3>
          <p>
            <strong>{numberOf(delivered)}</strong> {rateOf(delivered)}
            {sum(failed) > 0 && <em>{numberOf(failed)} failed attempts</em>}
          </p>
        </figcaption>
        <Chart
          {...shared}
          counts={delivered}
          failed={failed}
          label={`${count(sum(delivered))} deliveries, ${count(sum(failed))} attempts failed`}
        />
      </figure>
    </div>
  )
}

function sum(counts: readonly number[]): number {
  return counts.reduce((sum, one) => sum + one, 0)
}

/** Of the last steps that are over; the one under way has only begun. */
function recentRate(counts: readonly number[], stepMs: number): number {
  const steps = Math.max(1, Math.round((5 * minuteMs) / stepMs))
  const rate = (sum(counts.slice(-steps - 1, -1)) / steps) * (minuteMs / stepMs)
  return rate < 10 ? Math.round(rate * 10) / 10 : Math.round(rate)
}
