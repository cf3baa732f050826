import { createLinkedList, type Link, type LinkedList } from '../linked-list.ts'

interface Limit {
  endsAt: number
  onPassed: () => void
  series: Series
}

/** The limits of one length. They end in the order in which they began. */
type Series = LinkedList<Limit>

/** A running time limit. */
export type RunningDeadline = Link<Limit>

/** Cheap time limits, since nearly none is ever reached. */
export interface Deadlines {
  /** Calls `onEnd` after `ms`, unless it is cleared. */
  start(ms: number, onPassed: () => void): RunningDeadline
  clear(deadline: RunningDeadline): void
}

/**
 * One timer serves all limits of one length: it checks the oldest and is set again for when that one ends. Otherwise
 * thousands of timers a second would be set and cleared. They do not keep the process alive; the connections do.
 *
 * @param nowMs a clock that never goes back, in milliseconds
 */
export function createDeadlines(nowMs: () => number): Deadlines {
  const seriesOf = new Map<number, Series>()

  function arm(series: Series, ms: number, length: number): void {
    setTimeout(() => look(series, length), Math.max(0, ms)).unref()
  }

  function look(series: Series, length: number): void {
    let { first } = series
    for (; first !== null && first.value.endsAt <= nowMs(); first = series.first) {
      series.remove(first)
      first.value.onPassed()
    }
    if (first === null) seriesOf.delete(length)
    else arm(series, Math.ceil(first.value.endsAt - nowMs()), length)
  }

  return {
    start(ms, onPassed) {
      let series = seriesOf.get(ms)
      if (series === undefined) {
        series = createLinkedList()
        seriesOf.set(ms, series)
        arm(series, ms, ms)
      }
      return series.add({ endsAt: nowMs() + ms, onPassed, series })
    },
    clear: (deadline) => deadline.value.series.remove(deadline),
  }
}
