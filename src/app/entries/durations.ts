// Rounded, because options take whole milliseconds, and `1.1 * 3_600_000` is none.

/** This many seconds, in whole milliseconds. */
export function seconds(count: number): number {
  return Math.round(count * 1000)
}

/** This many minutes, in whole milliseconds. */
export function minutes(count: number): number {
  return seconds(count * 60)
}

/** This many hours, in whole milliseconds. */
export function hours(count: number): number {
  return minutes(count * 60)
}

/** This many days of 24 hours, in whole milliseconds. For a time of day across a clock change, use `step.sleepUntil`. */
export function days(count: number): number {
  return hours(count * 24)
}
