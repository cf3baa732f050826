const signals = ['SIGTERM', 'SIGINT'] as const

/**
 * Runs work when the process is asked to stop, and leaves the rest as it would be without this listener: a server that
 * handles the signal ends the process itself. Otherwise, the signal is sent again after the work.
 *
 * @param work must not reject
 */
export function finishBeforeExit(work: () => Promise<unknown>): void {
  let isAsked = false
  let deadly: NodeJS.Signals | undefined
  const onSignal = (signal: NodeJS.Signals): void => {
    // NestJS, for one, removes its listener and then sends the signal again
    if (process.listenerCount(signal) === 1 + passiveListeners()) deadly = signal
    if (isAsked) return
    isAsked = true
    void work().then(() => {
      for (const one of signals) process.off(one, onSignal)
      if (deadly !== undefined) process.kill(process.pid, deadly)
    })
  }
  // first, to count the listeners that were added with `once`
  for (const signal of signals) process.prependListener(signal, onSignal)
}

/** Those of the package signal-exit, in its versions 4 and 3. They only end the process if there is no other. */
function passiveListeners(): number {
  const emitters: ({ count?: number } | undefined)[] = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ]
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0)
}
