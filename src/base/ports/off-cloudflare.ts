import { systemClock } from './system-ports.ts'

/** Undefined: nobody has asked so far. */
let isOffCloudflare: boolean | undefined
/** A local workerd reads its clock about 10,000 times in a millisecond. */
const clockReadings = 200_000

/**
 * On Cloudflare, the clock stands still while code runs, as a defence against Spectre. In a local runtime, it advances. That
 * also tells for a production build, and no caller can change it. It takes some milliseconds, once in an isolate.
 */
export function runsOffCloudflare(): boolean {
  if (isOffCloudflare !== undefined) return isOffCloudflare
  const start = systemClock.now()
  let left = clockReadings
  while (left > 0 && systemClock.now() === start) left--
  return (isOffCloudflare = left > 0)
}
