import { useQuery } from '@tanstack/react-query'
import IconServer from '@tabler/icons-react/icons/IconServer'
import type { ReactNode } from 'react'
import { client, type ListedWorker } from '../../api.ts'
import { Notice } from '../../parts/notice.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import css from './workers.module.css'

/** The processes that do the work, and when drains last ran. */
export function WorkersPage(): ReactNode {
  const workers = useQuery({ queryKey: ['workers'], queryFn: ({ signal }) => client.workers({ signal }) })
  return (
    <Page title="Workers" lead="Forwarders and started apps, and the drains of serverless functions.">
      <UnattendedJobs />
      <Panel>
        <Answer query={workers}>
          {(found) =>
            found.length === 0 ? (
              <Empty icon={<IconServer size={20} />} title="No worker is connected, and no drain has run">
                Call <code>app.start()</code>, run <code>millrace forward</code>, or set up the cron of your
                serverless app.
              </Empty>
            ) : (
              <table className={table.table}>
                <thead>
                  <tr>
                    <th>Worker</th>
                    <th className={table.narrow}>State</th>
                  </tr>
                </thead>
                <tbody>
                  {found.map((worker) => (
                    <Row key={worker.name} worker={worker} />
                  ))}
                </tbody>
              </table>
            )
          }
        </Answer>
      </Panel>
    </Page>
  )
}

/** While nothing is due, that is no problem: their workers may be scaled to zero. */
function UnattendedJobs(): ReactNode {
  const { data: jobs = [] } = useQuery({
    queryKey: ['workers', 'unattended'],
    queryFn: ({ signal }) => client.unattendedJobs({ signal }),
  })
  const [due, idle] = [true, false].map((wanted) =>
    jobs.flatMap(({ name, isDue }) => (isDue === wanted ? name : [])).join(', '),
  )
  return (
    <>
      {due && (
        <Notice title={`No process runs ${due}`} tone="warn">
          <p>
            Runs are due. Start their workers, or add the jobs to a call of{' '}
            <code>{'app.start({ jobs })'}</code>.
          </p>
        </Notice>
      )}
      {idle && (
        <p className={`${table.quiet} ${css.facts}`}>No process runs {idle} now, and nothing is due.</p>
      )}
    </>
  )
}

function Row({ worker }: { worker: ListedWorker }): ReactNode {
  const { name, host, version, app, deployment, jobs, startedAt } = worker
  const facts = [
    host && `Host ${host}`,
    app && `App ${app}`,
    deployment && `Deployment ${deployment}`,
    `Millrace ${version}`,
  ]
  return (
    <tr>
      <td>
        {name}
        <span className={`${table.quiet} ${css.facts}`}>
          {facts.filter(Boolean).join(' · ')}
          {startedAt && (
            <>
              {' · Started '}
              <When at={startedAt} />
            </>
          )}
        </span>
        {jobs.length > 0 && <span className={`${table.quiet} ${css.facts}`}>Jobs: {jobs.join(', ')}</span>}
      </td>
      <td className={table.narrow}>
        <State worker={worker} />
      </td>
    </tr>
  )
}

function State({ worker: { state, lastSeenAt } }: { worker: ListedWorker }): ReactNode {
  if (state === 'listening') return <Status tone="good">Listening</Status>
  return (
    <>
      {state === null ? 'Last ran' : state === 'polling' ? 'Polling' : 'Sleeping'}
      <span className={`${table.quiet} ${css.facts}`}>
        {state !== null && 'seen '}
        <When at={lastSeenAt} />
      </span>
    </>
  )
}
