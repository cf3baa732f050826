import {
  createRootRoute,
  createRoute,
  createRouter,
  lazyRouteComponent,
  Navigate,
  type ErrorComponentProps,
} from '@tanstack/react-router'
import { queries, type Grant } from './api.ts'
import { basePath } from './base.ts'
import { fromServer } from './parts/from-server.ts'
import { Page } from './parts/page.tsx'
import { Empty, Problem } from './parts/states.tsx'
import { NoPages } from './shell/no-pages.tsx'
import { usePlaces } from './shell/places.ts'
import { Shell } from './shell/shell.tsx'

const root = createRootRoute({ component: Shell })
const under = <Path extends string>(path: Path) => ({ getParentRoute: () => root, path })

/** What of the query a page knows; everything is text, and what is empty is not there. */
function texts<Name extends string>(...names: Name[]) {
  return (search: Record<string, unknown>): Partial<Record<Name, string>> =>
    Object.fromEntries(
      names.flatMap((name) =>
        typeof search[name] === 'string' && search[name] !== '' ? [[name, search[name]]] : [],
      ),
    ) as Partial<Record<Name, string>>
}

function lazyPage<Pages extends Record<string, unknown>, Name extends keyof Pages & string>(
  load: () => Promise<Pages>,
  name: Name,
) {
  return lazyRouteComponent(() => fromServer(load, opening), name)
}

/** Resolves when a page is being opened. Pages are also loaded when the mouse is over a link. */
function opening(): Promise<void> {
  return new Promise((resolve) => {
    if (router.state.isLoading) resolve()
    else router.subscribe('onBeforeNavigate', ({ pathChanged }) => pathChanged && resolve())
  })
}

const Overview = lazyPage(() => import('./pages/overview/overview.tsx'), 'OverviewPage')

/** The first page that the session may see. */
function Home() {
  const [first] = usePlaces()
  if (first === undefined) return <NoPages />
  return first.to === '/' ? <Overview /> : <Navigate to={first.to} replace />
}
Home.preload = Overview.preload

/** A key with a stream prefix may only list what begins with that. */
function withOwnPrefix(search: Record<string, unknown>): { prefix?: string } {
  const own = queries.getQueryData<Grant>(['session'])?.streamPrefix
  const given = texts('prefix')(search)
  return own && !given.prefix?.startsWith(own) ? { prefix: own } : given
}

const streamPage = () => import('./pages/stream/stream.tsx')
const webhookPage = () => import('./pages/webhook/webhook.tsx')
const queuePage = () => import('./pages/queue/queue.tsx')

/** Every view has an address; each page is loaded when it is first asked for. */
const routeTree = root.addChildren([
  createRoute({
    ...under('/'),
    component: Home,
  }),
  createRoute({
    ...under('/start'),
    component: lazyPage(() => import('./pages/start/start.tsx'), 'StartPage'),
  }),
  createRoute({
    ...under('/streams'),
    validateSearch: withOwnPrefix,
    component: lazyPage(() => import('./pages/streams/streams.tsx'), 'StreamsPage'),
  }),
  createRoute({
    ...under('/streams/$stream'),
    validateSearch: texts('type', 'key', 'search', 'tenant', 'before', 'event'),
    component: lazyPage(streamPage, 'EventsView'),
  }),
  createRoute({
    ...under('/streams/$stream/readers'),
    component: lazyPage(streamPage, 'ReadersView'),
  }),
  createRoute({
    ...under('/streams/$stream/types'),
    component: lazyPage(streamPage, 'TypesView'),
  }),
  createRoute({
    ...under('/streams/$stream/settings'),
    component: lazyPage(streamPage, 'SettingsView'),
  }),
  createRoute({
    ...under('/sources'),
    component: lazyPage(() => import('./pages/sources/sources.tsx'), 'SourcesPage'),
  }),
  createRoute({
    ...under('/webhooks'),
    validateSearch: texts('stream', 'tenant', 'failing', 'problem', 'add'),
    component: lazyPage(() => import('./pages/webhooks/webhooks.tsx'), 'WebhooksPage'),
  }),
  createRoute({
    ...under('/webhooks/$id'),
    validateSearch: texts('state', 'type', 'key', 'search', 'since', 'until', 'event'),
    component: lazyPage(webhookPage, 'DeliveriesView'),
  }),
  createRoute({
    ...under('/webhooks/$id/attempts'),
    validateSearch: texts('outcome'),
    component: lazyPage(webhookPage, 'AttemptsView'),
  }),
  createRoute({
    ...under('/webhooks/$id/history'),
    component: lazyPage(webhookPage, 'HistoryView'),
  }),
  createRoute({
    ...under('/webhooks/$id/settings'),
    component: lazyPage(webhookPage, 'SettingsView'),
  }),
  createRoute({
    ...under('/jobs'),
    component: lazyPage(() => import('./pages/jobs/jobs.tsx'), 'JobsPage'),
  }),
  createRoute({
    ...under('/jobs/$job'),
    validateSearch: texts('state', 'key', 'tenant', 'contains'),
    component: lazyPage(() => import('./pages/jobs/job.tsx'), 'JobPage'),
  }),
  createRoute({
    ...under('/jobs/$job/runs/$id'),
    component: lazyPage(() => import('./pages/run/run.tsx'), 'RunPage'),
  }),
  createRoute({
    ...under('/queues'),
    component: lazyPage(() => import('./pages/queues/queues.tsx'), 'QueuesPage'),
  }),
  createRoute({
    ...under('/queues/$queue'),
    validateSearch: texts('state'),
    component: lazyPage(queuePage, 'MessagesView'),
  }),
  createRoute({
    ...under('/queues/$queue/dead'),
    component: lazyPage(queuePage, 'DeadLettersView'),
  }),
  createRoute({
    ...under('/queues/$queue/settings'),
    component: lazyPage(queuePage, 'SettingsView'),
  }),
  createRoute({
    ...under('/topics'),
    component: lazyPage(() => import('./pages/topics/topics.tsx'), 'TopicsPage'),
  }),
  createRoute({
    ...under('/schedules'),
    validateSearch: texts('edit'),
    component: lazyPage(() => import('./pages/schedules/schedules.tsx'), 'SchedulesPage'),
  }),
  createRoute({
    ...under('/tenants'),
    component: lazyPage(() => import('./pages/tenants/tenants.tsx'), 'TenantsPage'),
  }),
  createRoute({
    ...under('/tenants/$tenant'),
    component: lazyPage(() => import('./pages/tenants/tenant.tsx'), 'TenantPage'),
  }),
  createRoute({
    ...under('/search'),
    validateSearch: texts('q'),
    component: lazyPage(() => import('./pages/search/search.tsx'), 'SearchPage'),
  }),
  createRoute({
    ...under('/locks'),
    component: lazyPage(() => import('./pages/locks/locks.tsx'), 'LocksPage'),
  }),
  createRoute({
    ...under('/workers'),
    component: lazyPage(() => import('./pages/workers/workers.tsx'), 'WorkersPage'),
  }),
  createRoute({
    ...under('/keys'),
    component: lazyPage(() => import('./pages/keys/keys.tsx'), 'KeysPage'),
  }),
])

function NotFound() {
  return (
    <Page title="Nothing here">
      <Empty title="There is no such page">The address may be old, or have a typo.</Empty>
    </Page>
  )
}

function Broken({ error, reset }: ErrorComponentProps) {
  return (
    <Page title="Something went wrong">
      <Problem error={error} retry={reset} />
    </Page>
  )
}

/** Plain `?type=order.created`: a colleague can read it, and write it. */
export const router = createRouter({
  routeTree,
  basepath: basePath || '/',
  defaultPreload: 'intent',
  defaultNotFoundComponent: NotFound,
  defaultErrorComponent: Broken,
  // nothing of one webhook, stream or run stays in the page of another
  defaultRemountDeps: ({ params }) => params,
  scrollRestoration: true,
  parseSearch: (text) => Object.fromEntries(new URLSearchParams(text)),
  stringifySearch: (search) => {
    const given = Object.entries(search).filter(([, value]) => typeof value === 'string' && value !== '')
    return given.length === 0 ? '' : `?${new URLSearchParams(given as [string, string][]).toString()}`
  },
})

declare module '@tanstack/react-router' {
  interface Register {
    router: typeof router
  }
}
