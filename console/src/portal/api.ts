import { keepPreviousData, MutationCache, QueryCache, QueryClient } from '@tanstack/react-query'
import { createClient, type Client } from 'millrace/client'
import { isMillraceError } from 'millrace/errors'
import { createContext, useContext } from 'react'
import { pageFetch } from '../parts/page-fetch.ts'

type Answer<Call extends (...given: never[]) => Promise<unknown>> = Awaited<ReturnType<Call>>

export type Endpoint = Answer<Client['webhooks']['get']>
export type Quota = NonNullable<Answer<Client['webhooks']['list']>['quota']>
export type Delivery = Answer<Client['webhooks']['deliveries']>['deliveries'][number]
export type Attempt = Answer<Client['webhooks']['attempts']>['attempts'][number]
export type EventType = Answer<Client['eventTypes']['list']>[number]
export type TestOutcome = Answer<Client['webhooks']['test']>
export type Settings = NonNullable<Answer<Client['session']['get']>['portal']>
export type Format = NonNullable<Settings['formats']>[number]

/** What every part of the portal needs. */
export interface Access {
  client: Client
  /** The stream that its endpoints deliver. */
  stream: string
  /** Nothing can be changed. */
  readOnly: boolean
  /** What new endpoints can have, the default first. Empty: the link names none. */
  formats: Format[]
  /** The server no longer accepts the link. The page stays as it is. */
  hasExpired: boolean
  /** Where the customer gets a new link. */
  returnUrl: string | null
}

export const AccessContext = createContext<Access | null>(null)

export function useAccess(): Access {
  const access = useContext(AccessContext)
  if (access === null) throw new Error('outside of the portal')
  return access
}

export function openClient(token: string): Client {
  // the API is beside this page, which can be below a path of someone's app
  return createClient({
    url: new URL(location.pathname.endsWith('/') ? '..' : '.', location.href).href,
    key: token,
    fetch: pageFetch,
  })
}

export function isExpired(error: unknown): boolean {
  return isMillraceError(error) && error.code === 'UNAUTHORIZED'
}

/** The server, or the database behind it, is down or out of reach. */
export function isUnanswered(error: unknown): boolean {
  return isMillraceError(error) && ['SERVER_UNREACHABLE', 'DATABASE_UNAVAILABLE'].includes(error.code)
}

/** Asks the server about the link again. Only that answer decides whether it has expired: a refused request may have had an earlier link. */
export function checkLink(): void {
  void queries.refetchQueries({ queryKey: ['session'] }, { cancelRefetch: false })
}

/** The time until a query is repeated. With an expired link, it isn't. */
export function whileValid(intervalMs: number): number | false {
  return !isExpired(queries.getQueryState(['session'])?.error) && intervalMs
}

export const queries: QueryClient = new QueryClient({
  queryCache: new QueryCache({
    onError(error, query) {
      if (isExpired(error) && query.queryKey[0] !== 'session') checkLink()
    },
  }),
  mutationCache: new MutationCache({
    onError(error) {
      if (isExpired(error)) checkLink()
    },
  }),
  defaultOptions: {
    queries: {
      retry: (count, error) => count < 2 && isMillraceError(error) && error.retryable,
      placeholderData: keepPreviousData,
      refetchInterval: () => whileValid(5_000),
      staleTime: 1_000,
      networkMode: 'always',
    },
  },
})
