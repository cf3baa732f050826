/** A place in the code that runs, without source maps: they would give two bundles of a file the same place. */
export interface CallSite {
  file: string
  /** Line and column. */
  position: string
}

interface Frame {
  getFileName(): string | null | undefined
  getLineNumber(): number | null
  getColumnNumber(): number | null
}

/** Where a function that is running was called from. Undefined: the runtime doesn't tell. */
export function callSiteOf(called: (...given: never[]) => unknown): CallSite | undefined {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  try {
    // not by assignment, which throws if `Error` is frozen
    Reflect.set(Error, 'prepareStackTrace', (_error: unknown, frames: Frame[]) => frames)
    Reflect.set(Error, 'stackTraceLimit', 1)
    Error.captureStackTrace?.(holder, called)
    const [frame] = Array.isArray(holder.stack) ? (holder.stack as Frame[]) : []
    return (
      frame && {
        file: frame.getFileName() ?? '',
        position: `${frame.getLineNumber()}:${frame.getColumnNumber()}`,
      }
    )
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
