import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { RunOptions } from './options.ts'
import type { PartResult } from './results.ts'

/** Well above what the longest part needs on two idle cores. */
const minutesForEachRound = 3
const leastMinutes = 30

/** Runs a part in a group of processes of its own, so that a failed one leaves nothing behind that slows down the next. */
export async function runInProcess(
  name: string,
  options: RunOptions,
  stopping: AbortSignal,
): Promise<PartResult | { failure: string }> {
  if (stopping.aborted) return { failure: "hasn't run" }
  const child = fork(new URL('../run-part.ts', import.meta.url), [name, JSON.stringify(options)], {
    detached: true,
  })
  let result: PartResult | undefined
  let failure = 'has failed: see its error above'
  child.on('message', (sent: PartResult) => (result = sent))
  const stop = (reason: string): void => {
    failure = reason
    child.kill()
  }
  const minutes = Math.max(leastMinutes, minutesForEachRound * options.rounds)
  const timer = setTimeout(stop, minutes * 60_000, `was stopped after ${minutes} minutes`)
  const onAbort = (): void => stop('was stopped')
  stopping.addEventListener('abort', onAbort)
  await once(child, 'close')
  clearTimeout(timer)
  stopping.removeEventListener('abort', onAbort)
  try {
    process.kill(-child.pid!, 'SIGKILL')
  } catch {
    // none of its processes is left
  }
  return result ?? { failure }
}
