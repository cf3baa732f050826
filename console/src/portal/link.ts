import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import { isMillraceError, MillraceError } from 'millrace/errors'
import { useEffect } from 'react'
import { isExpired, openClient, queries, type Settings } from './api.ts'
import { loadCode } from './load-code.ts'
import type { Texts } from './texts/en.ts'
import { loadTexts } from './texts/texts.ts'
import { currentToken } from './token.ts'

/** What the server has confirmed of a link. */
export interface Link {
  client: Client
  stream: string
  expiresAtMs: number
  settings: Settings
  texts: Texts
}

const recheckMs = 5_000

/** What the link opens. After it has expired, the data stays beside the error, until a new link replaces both. */
export function useLink(): UseQueryResult<Link> {
  const link = useQuery({
    queryKey: ['session'],
    queryFn: ({ signal }) => readLink(signal),
    refetchInterval({ state: { data, error } }) {
      if (error !== null) return isMillraceError(error) && error.retryable && recheckMs
      // oxlint-disable-next-line no-restricted-properties -- a date is compared, and a wrong clock only moves the check
      return data !== undefined && Math.max(data.expiresAtMs - Date.now(), recheckMs)
    },
    refetchOnWindowFocus: ({ state }) => !isExpired(state.error),
  })
  const { data, error } = link
  // a link that never worked has not expired, and the host's next one would be no better
  const hasExpired = isExpired(error) && (data !== undefined || settingsOfExpired(error) !== undefined)
  useEffect(() => {
    // it says nothing secret, and the server decides who can embed the page
    if (hasExpired && parent !== window) parent.postMessage({ type: 'millrace:expired' }, '*')
    if (!hasExpired)
      void queries.invalidateQueries({
        predicate: ({ queryKey, state }) => queryKey[0] !== 'session' && isExpired(state.error),
      })
  }, [hasExpired])
  return link
}

/** The look and the way back of an expired link, which the server sends with its refusal. */
export function settingsOfExpired(error: unknown): Settings | undefined {
  return isMillraceError(error) ? (error.details.portal as Settings | undefined) : undefined
}

async function readLink(signal: AbortSignal): Promise<Link> {
  const token = currentToken()
  if (!token) throw notValid()
  const client = openClient(token)
  const { stream, expiresAt, portal = {}, appLogin } = await client.session.get({ signal })
  // an admin's own login would show all customers
  if (appLogin) throw notValid()
  return {
    client,
    stream: stream ?? '',
    settings: portal,
    expiresAtMs: expiresAt === undefined ? Infinity : Date.parse(expiresAt),
    texts: await loadCode(() => loadTexts(portal.language)),
  }
}

function notValid(): MillraceError {
  return new MillraceError('UNAUTHORIZED', 'the link is not valid')
}
