import { fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'

/** Forwarders on one database, in processes of their own. */
export interface Forwarders {
  start(): Promise<void>
  stop(): Promise<void>
  /** Ends the processes. */
  end(): void
}

/**
 * Sixteen in one process would wait for each other, and sixteen processes are too many for the few cores of a test
 * machine.
 */
const mostProcesses = 4

/** Opens their processes. These stay open between rounds, because a forwarder usually runs for days. */
export function openForwarders(url: string, count: number, requestsAtOnce: number): Forwarders {
  const processes = Math.min(count, mostProcesses)
  const each = count / processes
  const children = Array.from({ length: processes }, () =>
    fork(
      new URL('../forwarders.ts', import.meta.url),
      [url, String(each), String(requestsAtOnce)],
      // they share a heap
      { execArgv: [`--max-semi-space-size=${16 * each}`] },
    ),
  )
  for (const child of children)
    child.on('exit', (code) => {
      // otherwise the bench would wait for its deliveries forever
      if (code !== 0) throw new Error('a process with forwarders has ended')
    })
  const tellAll = async (order: string): Promise<void> => {
    await Promise.all(children.map((child) => tell(child, order)))
  }
  return {
    start: () => tellAll('start'),
    stop: () => tellAll('stop'),
    end: () => {
      for (const child of children) child.disconnect()
    },
  }
}

async function tell(child: ChildProcess, order: string): Promise<void> {
  const done = once(child, 'message')
  child.send(order)
  await done
}
