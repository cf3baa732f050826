import { Button, NativeSelect, SegmentedControl, TextInput } from '@mantine/core'
import { useInfiniteQuery, useQueries } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import IconBolt from '@tabler/icons-react/icons/IconBolt'
import IconCircleCheck from '@tabler/icons-react/icons/IconCircleCheck'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { client, type Webhook } from '../../api.ts'
import { deliveryCount } from '../../parts/amounts.ts'
import { atLeast, splitUrl } from '../../parts/format.ts'
import { isLate } from '../../parts/is-late.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { flakyWords, WebhookState } from '../../parts/webhook-state.tsx'
import { tenantFilter } from '../../parts/tenant-filter.ts'
import { useMay } from '../../shell/grant.ts'
import { Erasure } from '../tenants/tenant-actions.tsx'
import { AddWebhook } from './add-webhook.tsx'
import { OpenPortal } from './open-portal.tsx'
import css from './webhooks.module.css'

const route = getRouteApi('/webhooks')

const problems = [
  { value: 'any', label: 'Needs attention' },
  { value: 'slowed', label: 'Slowed down, events wait' },
  { value: 'late', label: 'Over a minute late' },
  { value: 'paused', label: 'Paused, events wait' },
  { value: 'flaky', label: flakyWords },
  { value: 'retrying', label: 'Has retries' },
  { value: 'dead', label: 'Events given up' },
] as const

function useProblem(): (typeof problems)[number]['value'] | undefined {
  const { problem } = route.useSearch()
  return problems.find(({ value }) => value === problem)?.value
}

/** All webhooks, or those of one stream. */
export function WebhooksPage() {
  const { stream, tenant, failing, add } = route.useSearch()
  const problem = useProblem()
  const navigate = route.useNavigate()
  const may = useMay()
  const webhooks = useInfiniteQuery({
    queryKey: ['webhooks', stream, tenant, failing, problem],
    queryFn: ({ pageParam, signal }) =>
      client.webhooks.list({
        ...{ stream, problem, cursor: pageParam, limit: 100, signal },
        ...tenantFilter(tenant),
        failing: failing === undefined ? undefined : true,
      }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const flaky = useFlaky(problem === undefined && failing === undefined ? webhooks.data?.pages : undefined)
  const addButton = may('manage', 'read') && (
    <Button
      leftSection={<IconPlus size={15} />}
      onClick={() => void navigate({ to: '.', search: { stream, tenant, add: 'yes' } })}
    >
      Add webhook
    </Button>
  )
  return (
    <Page
      title="Webhooks"
      actions={
        <>
          {tenant !== undefined && may('manage', 'read') && (
            <>
              <Erasure name={tenant} />
              <OpenPortal tenant={tenant} stream={stream ?? webhooks.data?.pages[0]?.webhooks[0]?.stream} />
            </>
          )}
          {addButton}
        </>
      }
    >
      <Filter />
      <Panel>
        <Answer query={webhooks}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.webhooks)
            if (found.length > 0) return <List webhooks={found} flaky={flaky} />
            if (problem !== undefined || (failing !== undefined && (stream ?? tenant) !== undefined))
              return <Empty icon={<IconBolt size={20} />} title="No webhooks match these filters" />
            if (failing !== undefined)
              return (
                <Empty icon={<IconCircleCheck size={20} />} title="Every endpoint answers">
                  Webhooks that keep failing, or were disabled, show up here.
                </Empty>
              )
            if (tenant !== undefined && stream === undefined)
              return (
                <Empty icon={<IconBolt size={20} />} title={`No webhooks for ${tenant}`} actions={addButton}>
                  Add one here, or open the portal, where your customer can do it.
                </Empty>
              )
            if (stream !== undefined)
              return (
                <Empty icon={<IconBolt size={20} />} title="No matching webhooks" actions={addButton}>
                  Names of streams and tenants are case-sensitive.
                </Empty>
              )
            return (
              <Empty icon={<IconBolt size={20} />} title="No webhooks yet" actions={addButton}>
                A webhook sends the events of a stream to a URL: signed, in order and with retries.
              </Empty>
            )
          }}
        </Answer>
        <More query={webhooks} />
      </Panel>
      <AddWebhook
        opened={add !== undefined}
        stream={stream}
        tenant={tenant}
        close={() => void navigate({ to: '.', search: { stream, tenant, failing, problem } })}
      />
    </Page>
  )
}

/**
 * The ids of the flaky webhooks on these pages, which only a list by problem names. It reads the last hour's attempts, so it is
 * repeated seldom.
 */
function useFlaky(pages: { next: string | null }[] = []): string[] {
  const { stream, tenant } = route.useSearch()
  // both lists are ordered by id, so a page of flaky webhooks covers the page with the same cursor
  const cursors = pages.map((_, place) => pages[place - 1]?.next ?? undefined)
  const results = useQueries({
    queries: cursors.map((cursor) => ({
      queryKey: ['flaky webhooks', stream, tenant, cursor],
      queryFn: ({ signal }: { signal: AbortSignal }) =>
        client.webhooks.list({
          stream,
          ...tenantFilter(tenant),
          cursor,
          problem: 'flaky',
          limit: 100,
          signal,
        }),
      refetchInterval: 60_000,
    })),
  })
  return results.flatMap(({ data }) => data?.webhooks.map(({ id }) => id) ?? [])
}

/** Which webhooks are shown stands in the address. */
function Filter() {
  const { stream, tenant, failing } = route.useSearch()
  const problem = useProblem()
  const navigate = route.useNavigate()
  return (
    <form
      key={[stream, tenant].join('\n')}
      className={css.filter}
      role="search"
      onSubmit={(event) => {
        event.preventDefault()
        const form = new FormData(event.currentTarget)
        const text = (name: string): string => String(form.get(name)).trim()
        void navigate({
          to: '.',
          search: { stream: text('stream'), tenant: text('tenant'), failing, problem },
        })
      }}
    >
      <SegmentedControl
        value={problem !== undefined ? 'problem' : failing === undefined ? '' : 'yes'}
        onChange={(next) => void navigate({ to: '.', search: { stream, tenant, failing: next } })}
        aria-label="Health"
        data={[
          { value: '', label: 'All' },
          { value: 'yes', label: 'Failing' },
        ]}
      />
      <NativeSelect
        value={problem ?? ''}
        onChange={({ target }) =>
          void navigate({ to: '.', search: { stream, tenant, problem: target.value } })
        }
        aria-label="Problem"
        data={[{ value: '', label: 'Filter by problem' }, ...problems]}
      />
      <TextInput name="stream" defaultValue={stream} placeholder="Stream" aria-label="Stream" />
      <TextInput name="tenant" defaultValue={tenant} placeholder="Tenant" aria-label="Tenant" />
      <Button type="submit" variant="default" size="sm">
        Search
      </Button>
      {(stream ?? tenant) !== undefined && (
        <Button
          variant="subtle"
          size="sm"
          onClick={() => void navigate({ to: '.', search: { failing, problem } })}
        >
          Clear
        </Button>
      )}
    </form>
  )
}

/** Those that somebody has to look after come first. */
function List({ webhooks, flaky }: { webhooks: Webhook[]; flaky: string[] }) {
  const trouble = (webhook: Webhook): number => {
    const { id, state, suspended, failingSince, slowdown, retrying, dead, lagMs } = webhook
    if (suspended || state === 'paused') return 0
    return state === 'disabled' || failingSince !== null
      ? 2
      : Number(slowdown !== null || retrying + dead > 0 || isLate(lagMs) || flaky.includes(id))
  }
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Endpoint</th>
          <th className={table.narrow}>State</th>
          <th className={`${table.number} ${table.wide}`}>Waiting</th>
          <th className={`${table.number} ${table.wide}`}>Given up</th>
          <th className={table.wide}>Tenant</th>
          <th className={table.wide}>Stream</th>
        </tr>
      </thead>
      <tbody>
        {webhooks
          .toSorted((a, b) => trouble(b) - trouble(a))
          .map((webhook) => {
            const { id, url, tenant, stream, description, agent, lag, lagCapped } = webhook
            const { host, path } = splitUrl(url)
            return (
              <tr key={id}>
                <td className={css.endpoint}>
                  <Link className={table.main} to="/webhooks/$id" params={{ id }}>
                    {host}
                    <span>{path}</span>
                  </Link>
                  <small>{agent === null ? description : 'AI agent'}</small>
                </td>
                <td className={table.narrow}>
                  <WebhookState
                    webhook={flaky.includes(id) ? { ...webhook, problems: ['flaky'] } : webhook}
                  />
                </td>
                <td className={`${table.number} ${table.wide}`}>{orNone(atLeast(lag, lagCapped))}</td>
                <td className={`${table.number} ${table.wide}`}>{orNone(deliveryCount(webhook, 'dead'))}</td>
                <td className={`${table.wide} ${css.name}`}>
                  {tenant ?? <span className={table.quiet}>all</span>}
                </td>
                <td className={`${table.wide} ${css.name}`} title={stream}>
                  {stream}
                </td>
              </tr>
            )
          })}
      </tbody>
    </table>
  )
}

function orNone(text: string) {
  return text === '0' ? <span className={table.quiet}>0</span> : text
}
