/** What is different for an engine that works for a drain, which has a deadline and may have few places. */
export interface DrainTerms {
  /** Whether an attempt with this timeout may start now. If not, its webhook is released. */
  fits(timeoutMs: number): boolean
  /** Whether to wait for a pause of this length, because it ends in time, and no other drain can be started for its end. */
  outwaits(pauseMs: number): boolean
  /** How much longer an outcome may wait for `onAnswer`, so that it can still be saved. */
  untilSavingMs(): number
  /** How many requests to one webhook may be under way, depending on whether its endpoint has answered yet. */
  concurrency(hasAnswered: boolean): number
  /** About how many more attempts the platform allows for each webhook. */
  attemptsLeft(): number
  /** There are about as many webhooks as places, so none of them gains by sending several events at once. */
  isCrowded(): boolean
  /** In `millrace/testing`: rate limits don't apply, because they would take real time. */
  isTimeStopped: boolean
  /** The most that one read returns. */
  page: { events: number; bytes: number }
  /** A webhook has sent all that it had. @param progressed it has sent or skipped events */
  onRoom(progressed: boolean): void
}
