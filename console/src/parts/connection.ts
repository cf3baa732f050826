import { useSyncExternalStore } from 'react'

/** Pages ask every 5 seconds, so they notice a silent server within 15. */
const patienceMs = 8_000

/** Proxies answer with these while the server behind them is down, and the server while its database is. */
const downStatuses = new Set([502, 503, 504])

const listeners = new Set<() => void>()
let isDown = false
let answers = 0

/** Sends a request, and notes whether the server answers. */
export async function watchAnswer(...[url, init]: Parameters<typeof fetch>): Promise<Response> {
  const before = answers
  const isLongPoll = /[?&]wait=/.test(String(url))
  const timer = isLongPoll ? undefined : setTimeout(() => answers === before && note(true), patienceMs)
  try {
    const response = await fetch(url, init)
    answers++
    note(downStatuses.has(response.status))
    return response
  } catch (error) {
    if (!init?.signal?.aborted) note(true)
    throw error
  } finally {
    clearTimeout(timer)
  }
}

/** Whether the server has stopped answering, so that the page may be out of date. */
export function useIsDown(): boolean {
  return useSyncExternalStore(subscribe, () => isDown)
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

function note(down: boolean): void {
  isDown = down
  for (const listener of listeners) listener()
}
