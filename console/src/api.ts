import { keepPreviousData, MutationCache, QueryCache, QueryClient } from '@tanstack/react-query'
import { createClient } from 'millrace/client'
import { isMillraceError } from 'millrace/errors'
import { basePath, baseUrl } from './base.ts'
import { pageFetch } from './parts/page-fetch.ts'

/** The server that this page came from; the session's cookie goes along by itself. */
export const client = createClient({ url: baseUrl, fetch: fetchWithPath })

/** The session's cookie is for this path, which a proxy may hide from the server. */
function fetchWithPath(...[url, init]: Parameters<typeof fetch>): Promise<Response> {
  const headers = new Headers(init?.headers)
  headers.set('millrace-console-path', basePath || '/')
  return pageFetch(url, { ...init, headers })
}

type Answer<Call extends (...given: never[]) => Promise<unknown>> = Awaited<ReturnType<Call>>
type Stream = ReturnType<typeof client.stream<Record<string, unknown>>>
type Job = ReturnType<typeof client.job>
type Queue = ReturnType<typeof client.queue>

export type Grant = Answer<typeof client.session.get>
export type Scope = Grant['scopes'][number]
export type ApiKey = Answer<typeof client.keys.update>
export type Activity = Answer<typeof client.activity>
export type Overview = Answer<typeof client.overview>
export type StreamInfo = Answer<Stream['info']>
export type StoredEvent = Answer<Stream['search']>['events'][number]
export type Webhook = Answer<typeof client.webhooks.get>
export type Delivery = Answer<typeof client.webhooks.deliveries>['deliveries'][number]
export type Attempt = Answer<typeof client.webhooks.attempts>['attempts'][number]
export type Failure = NonNullable<Answer<typeof client.webhooks.failure>>
export type Matches = Answer<typeof client.search>
export type JobStats = Answer<typeof client.jobs>['jobs'][number]
export type JobDetails = Answer<Job['stats']>
export type JobFailures = Answer<Job['failures']>
export type Run = Answer<Job['get']>
export type RunStep = Answer<Job['steps']>[number]
export type OutputChunk = Extract<Answer<Job['readOutput']>['parts'][number], { type: 'chunk' }>
export type FailedAttempt = Answer<Job['attempts']>[number]
export type LogLine = Answer<Job['logs']>['lines'][number]
export type ListedRun = Answer<typeof client.runs>['runs'][number]
export type QueueStats = Answer<Queue['stats']>
export type DeadLetter = Answer<Queue['deadLetters']>['dead'][number]
export type WaitingMessage = Answer<Queue['peek']>[number]
export type Tenant = Answer<typeof client.tenants.get>
export type EventCount = Answer<typeof client.tenants.previewErasure>
export type EventType = Answer<typeof client.eventTypes.list>[number]
export type ListedWorker = Answer<typeof client.workers>[number]
export type Schedule = Answer<typeof client.schedules.get>

/** Whether a failure has this code. */
export function hasCode(error: unknown, code: string): boolean {
  return isMillraceError(error) && error.code === code
}

/** A session that has ended shows the login in place of the page, which goes on where it was. */
function onError(error: unknown): void {
  if (hasCode(error, 'UNAUTHORIZED')) void queries.resetQueries({ queryKey: ['session'] })
  // somebody may have changed the key, and the menu has to follow
  if (hasCode(error, 'FORBIDDEN')) void queries.invalidateQueries({ queryKey: ['session'] })
}

export const queries = new QueryClient({
  queryCache: new QueryCache({
    onError: (error, query) => {
      if (query.queryKey[0] !== 'session') onError(error)
    },
  }),
  mutationCache: new MutationCache({
    onError: (error, _variables, _result, mutation): void => {
      // the app's own login may refuse only changes. If it has ended, the next read notices
      const isAppLogin = queries.getQueryData<Grant>(['session'])?.appLogin
      if (mutation.meta?.ownErrors !== true && !isAppLogin) onError(error)
    },
  }),
  defaultOptions: {
    queries: {
      retry: (count, error) => count < 2 && isMillraceError(error) && error.retryable,
      placeholderData: keepPreviousData,
      refetchInterval: 5_000,
      staleTime: 1_000,
      // by default, they would pause without a word while the browser is offline
      networkMode: 'always',
    },
  },
})
