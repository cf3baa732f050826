import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { ChartsPanel, runSeries } from '../../parts/charts.tsx'

/** A job's runs and failures over time. */
export function JobActivity({ job }: { job: string }): ReactNode {
  return (
    <ChartsPanel
      queryKey={['job', job, 'activity']}
      load={(span, signal) => client.job(job).activity(span, { signal })}
      seriesOf={(runs) => [runSeries(runs)]}
    />
  )
}
