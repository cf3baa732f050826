import { watchAnswer } from './connection.ts'

/** This long after the last try, the same request is meant as a new one. */
const repeatMs = 10 * 60_000

interface Change {
  method: string
  path: string
}

/** The changes that may have been made, although no answer has said so, with their idempotency keys. */
const unanswered = new Map<string, Change & { key: string }>()

/** The `fetch` of both pages' clients. If a change is sent again because its answer was lost, the server makes it only once. */
export async function pageFetch(...[url, init]: Parameters<typeof fetch>): Promise<Response> {
  const { method = 'GET', body } = init ?? {}
  const path = String(url).split('?')[0]!
  // with a key, a dry run could get an earlier count
  const isDryRun = path.endsWith('/seek') && String(body).includes('"dryRun":true')
  if (method === 'GET' || isDryRun) return watchAnswer(url, init)
  const request = JSON.stringify([method, url, body])
  const key = unanswered.get(request)?.key ?? crypto.getRandomValues(new Uint32Array(4)).join('-')
  const change = { method, path, key }
  unanswered.set(request, change)
  setTimeout(() => unanswered.get(request) === change && unanswered.delete(request), repeatMs)
  const headers = new Headers(init?.headers)
  headers.set('idempotency-key', key)
  const response = await watchAnswer(url, { ...init, headers })
  // the connection can still break in the body
  await response.clone().arrayBuffer()
  // other refusals, such as a rate limit or an ended session, say nothing about an earlier try
  if (response.ok || response.status === 409) unanswered.delete(request)
  if (response.ok)
    for (const [other, earlier] of unanswered) if (outdates(change, earlier)) unanswered.delete(other)
  return response
}

/** Whether a change has undone an earlier one, or made its response untrue. If that is sent again, it is no repeat. */
function outdates({ method, path }: Change, earlier: Change): boolean {
  if (earlier.method === 'DELETE') return method === 'PUT' && earlier.path === path
  if (method === 'DELETE') return true
  if (method !== 'POST') return earlier.path === path || earlier.path === `${path}/test`
  return /\/(?:state|seek)$/.test(switchOf(path)) && switchOf(earlier.path) === switchOf(path)
}

/** The same for the actions that undo each other. */
function switchOf(path: string): string {
  return path.replace(/\/(?:pause|suspend|resume)$/, '/state').replace(/\/stop-resend$/, '/seek')
}
