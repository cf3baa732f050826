import { TextInput } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import IconSearch from '@tabler/icons-react/icons/IconSearch'
import IconTimeline from '@tabler/icons-react/icons/IconTimeline'
import { client } from '../../api.ts'
import { count, span } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { PublishButton } from '../stream/publish.tsx'
import { isOwnStream } from '../stream/stream-rights.ts'

const route = getRouteApi('/streams')

/** All streams, by name. */
export function StreamsPage() {
  const { prefix = '' } = route.useSearch()
  const navigate = route.useNavigate()
  const streams = useInfiniteQuery({
    queryKey: ['streams', prefix],
    queryFn: ({ pageParam, signal }) => client.streams({ prefix, cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <Page title="Streams" actions={<PublishButton />}>
      <TextInput
        value={prefix}
        onChange={(event) =>
          void navigate({ to: '.', search: { prefix: event.currentTarget.value }, replace: true })
        }
        placeholder="Name begins with"
        aria-label="Name begins with"
        leftSection={<IconSearch size={15} />}
        maw={360}
      />
      <Panel>
        <Answer query={streams}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.streams)
            return found.length === 0 ? <None prefix={prefix} /> : <List streams={found} />
          }}
        </Answer>
        <More query={streams} />
      </Panel>
    </Page>
  )
}

function None({ prefix }: { prefix: string }) {
  if (prefix !== '')
    return <Empty title={`No stream begins with “${prefix}”`}>Names are case-sensitive.</Empty>
  return (
    <Empty icon={<IconTimeline size={20} />} title="No streams yet" actions={<PublishButton />}>
      A stream is created with its first event. Publish one from here, or from your app.
    </Empty>
  )
}

type Summary = Awaited<ReturnType<typeof client.streams>>['streams'][number]

function List({ streams }: { streams: Summary[] }) {
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th className={table.number}>Last offset</th>
          <th className={table.wide}>Keeps</th>
          <th className={`${table.wide} ${table.narrow}`}>Created</th>
        </tr>
      </thead>
      <tbody>
        {streams.map(({ name, last, retention, agents, createdAt }) => (
          <tr key={name}>
            <td>
              <Link className={table.main} to="/streams/$stream" params={{ stream: name }}>
                {name}
              </Link>
              {isOwnStream(name) && <span className={table.quiet}> by Millrace itself</span>}
              {agents && <span className={table.quiet}> open to AI agents</span>}
            </td>
            <td className={table.number}>
              {last === null ? <span className={table.quiet}>empty</span> : count(last)}
            </td>
            <td className={`${table.wide} ${table.quiet}`}>{kept(retention)}</td>
            <td className={`${table.wide} ${table.narrow} ${table.quiet}`}>
              <When at={createdAt} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function kept({ ageMs, count: events }: Summary['retention']): string {
  const limits = [
    ...(ageMs === null ? [] : [span(ageMs)]),
    ...(events === null ? [] : [`${count(events)} events`]),
  ]
  return limits.length === 0 ? 'Everything' : limits.join(', at most ')
}
