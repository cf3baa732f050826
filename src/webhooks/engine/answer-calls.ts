import type { Alarm } from '../../base/ports/alarm.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { createLinkedList } from '../sending/linked-list.ts'
import type { SendResult } from '../sending/sender.ts'
import type { FormatFailure } from './format-failure.ts'
import { callOnAnswer, onAnswerMs, onAnswerTimedOut } from './on-answer.ts'
import type { OwnRequest } from './run-format.ts'

/** The options of {@link AnswerCalls}. */
export interface AnswerCallsOptions {
  clock: Clock
  /** Rings when the time of a call is up. */
  alarm: Alarm
  /** How much longer the drain or the process can wait. */
  leftMs: () => number
  onFailure: (failure: FormatFailure) => void
  /** A call has ended, or its time is up. */
  onEnd: () => void
}

/** The calls of `onAnswer` that the outcomes of one webhook wait for. Its requests go on meanwhile. */
export class AnswerCalls {
  readonly #options: AnswerCallsOptions
  /** Oldest first. `since` is local time. */
  readonly #running = createLinkedList<{ number: number; since: number }>()
  /** How many calls were started. */
  started = 0

  constructor(options: AnswerCallsOptions) {
    this.#options = options
  }

  start(request: OwnRequest, result: SendResult): void {
    const { clock, onFailure, onEnd } = this.#options
    const link = this.#running.add({ number: ++this.started, since: clock.now() })
    void callOnAnswer(request, result, onFailure).then(() => {
      this.#running.remove(link)
      onEnd()
    })
  }

  /** Whether one of the first `count` calls is still awaited. */
  isRunning(count: number = this.started): boolean {
    return (this.#running.first?.value.number ?? Infinity) <= count
  }

  /** Stops waiting for the calls whose time is up. */
  review(): void {
    const { clock, alarm, leftMs, onFailure, onEnd } = this.#options
    for (let link = this.#running.first; link !== null; link = this.#running.first) {
      const waitMs = Math.min(link.value.since + onAnswerMs - clock.now(), leftMs())
      if (waitMs > 0) return alarm.ring(waitMs)
      this.#running.remove(link)
      onFailure(onAnswerTimedOut)
      onEnd()
    }
  }
}
