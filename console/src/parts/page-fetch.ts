import { watchAnswer } from './connection.ts'

/** After this time, the same request is meant as a new one. */
const repeatMs = 10 * 60_000

/** The idempotency keys of the changes that may have been made, although no answer has said so. */
const unanswered = new Map<string, string>()

/** The `fetch` of both pages' clients. If a change is sent again because its answer was lost, the server makes it only once. */
export async function pageFetch(...[url, init]: Parameters<typeof fetch>): Promise<Response> {
  const { method = 'GET', body } = init ?? {}
  if (method === 'GET') return watchAnswer(url, init)
  const request = JSON.stringify([method, url, body])
  const key = unanswered.get(request) ?? crypto.getRandomValues(new Uint32Array(4)).join('-')
  unanswered.set(request, key)
  setTimeout(() => unanswered.get(request) === key && unanswered.delete(request), repeatMs)
  const headers = new Headers(init?.headers)
  headers.set('idempotency-key', key)
  const response = await watchAnswer(url, { ...init, headers })
  // the connection can still break in the body
  await response.clone().arrayBuffer()
  if (response.status < 500) unanswered.delete(request)
  if (response.ok) forgetUndone(method, String(url))
  return response
}

/** What was deleted can be made anew, and what was made anew can be deleted again. Such a request is no repeat. */
function forgetUndone(method: string, url: string): void {
  for (const request of unanswered.keys()) {
    const [itsMethod, itsUrl] = JSON.parse(request) as string[]
    if (itsMethod === 'DELETE' ? method === 'PUT' && itsUrl === url : method === 'DELETE')
      unanswered.delete(request)
  }
}
