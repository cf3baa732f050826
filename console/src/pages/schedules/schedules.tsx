import { Button } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import IconCalendarTime from '@tabler/icons-react/icons/IconCalendarTime'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { client, type Schedule } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { span } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import { ScheduleForm } from './schedule-form.tsx'
import css from './schedules.module.css'

const route = getRouteApi('/schedules')

/** What is sent or published at times to come. */
export function SchedulesPage() {
  const { edit } = route.useSearch()
  const navigate = route.useNavigate()
  const may = useMay()
  const schedules = useInfiniteQuery({
    queryKey: ['schedules'],
    queryFn: ({ pageParam, signal }) => client.schedules.list({ cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const add = may('manage', 'publish') && (
    <Button
      leftSection={<IconPlus size={15} />}
      onClick={() => void navigate({ to: '.', search: { edit: '+' } })}
    >
      Add schedule
    </Button>
  )
  return (
    <Page title="Schedules" actions={add}>
      <Panel>
        <Answer query={schedules}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.schedules)
            if (found.length > 0) return <List schedules={found} />
            return (
              <Empty icon={<IconCalendarTime size={20} />} title="No schedules yet" actions={add}>
                A schedule sends a message or publishes an event at the times you set.
              </Empty>
            )
          }}
        </Answer>
        <More query={schedules} />
      </Panel>
      <ScheduleForm name={edit} close={() => void navigate({ to: '.', search: {} })} />
    </Page>
  )
}

function List({ schedules }: { schedules: Schedule[] }) {
  const may = useMay()
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th>Next</th>
          <th className={table.wide}>When</th>
          <th className={table.wide}>Sends to</th>
          {may('manage') && <th className={table.narrow}>Actions</th>}
        </tr>
      </thead>
      <tbody>
        {schedules.map((schedule) => (
          <tr key={schedule.name}>
            <td>
              <Link className={table.main} to="/schedules" search={{ edit: schedule.name }}>
                {schedule.name}
              </Link>
              {schedule.failures > 0 && <div className={css.problem}>{schedule.lastError}</div>}
            </td>
            <td>
              <Next schedule={schedule} />
            </td>
            <td className={`${table.wide} ${table.narrow}`}>{timing(schedule)}</td>
            <td className={table.wide}>
              <span className={table.quiet}>{schedule.target.kind}</span> {schedule.target.name}
              {schedule.tenant !== null && <span className={table.quiet}> for {schedule.tenant}</span>}
            </td>
            {may('manage') && (
              <td className={`${table.above} ${table.narrow}`}>
                <Actions schedule={schedule} />
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function Next({ schedule: { paused, nextAt, failures } }: { schedule: Schedule }) {
  if (paused) return <Status tone="off">Paused</Status>
  if (nextAt === null) return <Status tone="off">Over</Status>
  return (
    <Status tone={failures > 0 ? 'warn' : 'good'}>
      <When at={nextAt} expected />
    </Status>
  )
}

function timing({ cron, timeZone, everyMs }: Schedule) {
  if (everyMs !== null) return `Every ${span(everyMs)}`
  return (
    <>
      <code>{cron}</code> <span className={table.quiet}>{timeZone}</span>
    </>
  )
}

function Actions({ schedule: { name, paused } }: { schedule: Schedule }) {
  return (
    <div className={css.actions}>
      <Action
        size="compact-xs"
        run={() => client.schedules.runNow(name)}
        done={`${name} ran.`}
        scopes={['manage', 'publish']}
      >
        Run now
      </Action>
      <Action
        size="compact-xs"
        run={() => (paused ? client.schedules.resume(name) : client.schedules.pause(name))}
        done={`${name} is ${paused ? 'resumed' : 'paused'}.`}
        scopes={paused ? ['manage', 'publish'] : ['manage']}
      >
        {paused ? 'Resume' : 'Pause'}
      </Action>
      <Action
        size="compact-xs"
        run={() => client.schedules.delete(name)}
        done="Deleted."
        ask={{
          title: `Delete ${name}?`,
          body: 'Messages it has already sent are not affected.',
          confirm: 'Delete',
          danger: true,
        }}
      >
        Delete
      </Action>
    </div>
  )
}
