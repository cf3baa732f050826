import { client } from '../../api.ts'
import { ChartsPanel, runSeries } from '../../parts/charts.tsx'

/** What was published, delivered and run, in the last hour or day. */
export function ActivityPanel({ hasWebhooks, hasJobs }: { hasWebhooks: boolean; hasJobs: boolean }) {
  return (
    <ChartsPanel
      queryKey={['activity']}
      load={(span, signal) => client.activity(span, { signal })}
      seriesOf={({ published, delivered, failed, capped, runs }) =>
        [
          { title: 'Events published', counts: published },
          hasWebhooks && {
            title: 'Deliveries',
            counts: delivered,
            failed: { counts: failed, name: 'failed attempts' },
            caveat: capped && 'older failures left out',
          },
          // the figure above counts a caller that has failed with its called run only once
          hasJobs && { ...runSeries(runs), failed: { counts: runs.failed, name: 'failed, with callers' } },
        ].filter((series) => series !== false)
      }
    />
  )
}
