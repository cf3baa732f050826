import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconUsers from '@tabler/icons-react/icons/IconUsers'
import { client, type StreamInfo } from '../../api.ts'
import { Snippet } from '../../parts/copy.tsx'
import { capped, count, span, splitUrl } from '../../parts/format.ts'
import { Notice } from '../../parts/notice.tsx'
import { LeftOut } from '../../parts/left-out.tsx'
import { Panel } from '../../parts/page.tsx'
import { DeleteConsumer } from '../../parts/delete-consumer.tsx'
import { ReaderLink, ReaderProblems } from '../../parts/reader-problems.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import { ConsumerFailure, ConsumerState, RebuildConsumer } from './app-consumer.tsx'
import css from './readers.module.css'

/** The server lists this many readers of each kind. */
const mostListed = 100

const stops = { paused: 'Paused', disabled: 'Disabled', suspended: 'Tenant suspended' }

/** Who reads the stream, how far behind they are, and who holds all of them back. */
export function Readers({ stream }: { stream: string }) {
  const info = useQuery({
    queryKey: ['stream', stream],
    queryFn: ({ signal }) => client.stream(stream).info({ signal }),
  })
  return (
    <Answer query={info}>
      {({ consumers, jobs, readerProblems, heldBy }) => (
        <>
          {heldBy.map((holder) => (
            <Holder key={`${holder.pid} ${holder.prepared}`} holder={holder} />
          ))}
          <Problems {...{ stream, consumers, readerProblems }} />
          <Panel>
            {consumers.length + jobs.length === 0 ? (
              <NoReaders />
            ) : (
              <ReaderTable {...{ stream, consumers, jobs }} />
            )}
            {[
              jobs,
              consumers.filter(({ kind }) => kind === 'webhook'),
              consumers.filter(({ kind }) => kind !== 'webhook'),
            ].some(({ length }) => length >= mostListed) && (
              <LeftOut>
                Only {mostListed} readers of each kind are shown. See{' '}
                <Link to="/webhooks" search={{ stream }}>
                  all webhooks
                </Link>{' '}
                of this stream.
              </LeftOut>
            )}
          </Panel>
        </>
      )}
    </Answer>
  )
}

/** A consumer that fails has a notice of its own, in place of its line among the stalled readers. */
function Problems({
  stream,
  consumers,
  readerProblems,
}: { stream: string } & Pick<StreamInfo, 'consumers' | 'readerProblems'>) {
  const failing = consumers.flatMap(({ name, offset, managed }) =>
    managed?.failure
      ? { name, from: offset, failure: managed.failure, nextAttemptAt: managed.nextAttemptAt }
      : [],
  )
  const others = readerProblems.filter(
    ({ name, problem, isManaged }) =>
      !(isManaged && problem === 'stalled' && failing.some((one) => one.name === name)),
  )
  return (
    <>
      {failing.map((one) => (
        <ConsumerFailure key={one.name} stream={stream} {...one} />
      ))}
      <ReaderProblems problems={others} />
    </>
  )
}

function NoReaders() {
  return (
    <Empty icon={<IconUsers size={20} />} title="No readers yet">
      Consumers show up when they first save an offset, and webhooks and jobs when you add them.
    </Empty>
  )
}

/** Who is furthest behind comes first. */
function ReaderTable({
  stream,
  consumers,
  jobs,
}: { stream: string } & Pick<StreamInfo, 'consumers' | 'jobs'>) {
  const may = useMay()
  const { data: urls } = useQuery({
    queryKey: ['webhooks', stream, 'urls'],
    queryFn: async ({ signal }) => {
      const { webhooks } = await client.webhooks.list({ stream, limit: 100, signal })
      return new Map(webhooks.map(({ id, url }) => [id, splitUrl(url)]))
    },
    enabled: may('manage') && consumers.some(({ kind }) => kind === 'webhook'),
    staleTime: 60_000,
  })
  const nameOf = (id: string): string => {
    const url = urls?.get(id)
    return url === undefined ? id : `${url.host}${url.path}`
  }
  const readers = [
    ...consumers,
    ...jobs.map((job) => ({ ...job, kind: 'job' as const, offset: null, updatedAt: null, managed: null })),
  ]
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Reader</th>
          <th className={table.number}>Unread</th>
          <th className={`${table.number} ${table.wide}`}>Lag</th>
          <th className={`${table.number} ${table.wide}`}>Missed</th>
          <th className={`${table.number} ${table.wide}`}>Offset</th>
          <th className={`${table.narrow} ${table.wide}`}>Moved</th>
          <td className={table.narrow} />
        </tr>
      </thead>
      <tbody>
        {readers
          .toSorted((a, b) => b.unread - a.unread)
          .map(({ name, kind, unread, lagMs, missed, offset, updatedAt, managed, stopped }) => (
            <tr key={`${kind} ${name}`}>
              <td className={css.name}>
                <ReaderLink kind={kind} name={name} label={kind === 'webhook' ? nameOf(name) : name} />{' '}
                <span className={table.quiet}>{managed === null ? kind : 'consumer, run by an app'}</span>
                &ensp;
                {stopped && <Status tone={stopped === 'disabled' ? 'bad' : 'off'}>{stops[stopped]}</Status>}
                {managed !== null && <ConsumerState name={name} {...managed} />}
              </td>
              <td className={table.number}>
                {unread === 0 ? <span className={table.quiet}>up to date</span> : capped(unread)}
              </td>
              <td className={`${table.number} ${table.wide}`}>{unread > 0 && span(lagMs)}</td>
              <td className={`${table.number} ${table.wide}`}>{missed > 0 && count(missed)}</td>
              <td className={`${table.number} ${table.wide}`}>{offset !== null && count(offset)}</td>
              <td className={`${table.narrow} ${table.wide} ${table.quiet}`}>
                {updatedAt !== null && <When at={updatedAt} />}
              </td>
              <td className={table.narrow}>
                {managed?.hasReset && (
                  <RebuildConsumer stream={stream} name={name} events={managed.rebuildEvents} />
                )}
                {kind === 'consumer' && managed === null && <DeleteConsumer stream={stream} name={name} />}
              </td>
            </tr>
          ))}
      </tbody>
    </table>
  )
}

/** An open transaction that has published: nobody reads past it until it ends. */
function Holder({ holder }: { holder: StreamInfo['heldBy'][number] }) {
  const { pid, prepared, ageMs, application, user, state, query } = holder
  const who = application === '' ? user || 'A session' : `${application} (${user})`
  const end =
    prepared === null
      ? `select pg_terminate_backend(${pid})`
      : `rollback prepared '${prepared.replaceAll("'", "''")}'`
  return (
    <Notice title="An open transaction is holding back all readers" tone="warn">
      <p>
        {who} published {span(ageMs)} ago and has not committed; it is {state}. Readers see new events once it
        commits or rolls back.{user !== '' && ' If it is stuck, end it:'}
      </p>
      {user !== '' && <Snippet text={end} label="the statement" />}
      {query !== '' && <pre className={css.query}>{query}</pre>}
    </Notice>
  )
}
