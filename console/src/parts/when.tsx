import { useSyncExternalStore } from 'react'
import { fullTime, span } from './format.ts'

const tickMs = 1_000
const listeners = new Set<() => void>()
let now = Date.now()
let timer: ReturnType<typeof setInterval> | undefined

/** One timer for all times on the page. */
function subscribe(listener: () => void): () => void {
  listeners.add(listener)
  timer ??= setInterval(() => {
    now = Date.now()
    for (const each of listeners) each()
  }, tickMs)
  return () => {
    listeners.delete(listener)
    if (listeners.size > 0) return
    clearInterval(timer)
    timer = undefined
  }
}

export function present(): number {
  // the timer was stopped, so `now` is old, and newer times would seem to be in the future
  if (timer === undefined && Date.now() - now >= tickMs) now = Date.now()
  return now
}

/** The present time, in steps of a second. */
export function useNow(): number {
  return useSyncExternalStore(subscribe, present)
}

/** Whether a time is over; null: it never is. */
export function useIsPast(at: string | null): boolean {
  return useSyncExternalStore(subscribe, () => at !== null && Date.parse(at) < present())
}

/** How long something has lasted. */
export function Since({ at }: { at: string }) {
  return span(Math.max(1_000, useNow() - Date.parse(at)))
}

/**
 * How long ago something was, or in how long it will be; the exact time on hover.
 *
 * @param expected it hasn't happened yet: if it is late, it is due now
 */
export function When({ at, expected = false }: { at: string | Date; expected?: boolean }) {
  const time = new Date(at)
  const away = Math.max(time.getTime() - useNow(), expected ? 0 : -Infinity)
  const words = Math.abs(away) < 1_500 ? 'now' : away < 0 ? `${span(-away)} ago` : `in ${span(away)}`
  return (
    <time dateTime={time.toISOString()} title={fullTime(time)}>
      {words}
    </time>
  )
}
