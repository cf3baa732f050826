import type { Dispatcher } from '../../runtime/host/dispatcher.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'

/** The copies of an app that `registerApp` looks after. */
export interface Copies {
  /** The workers of the copy that was started; undefined: they don't run at the moment. */
  running(): Dispatcher | undefined
  /** Lets that copy handle a request. */
  fetch(request: Request): Promise<Response>
  /** Another copy is being loaded. */
  onDefined(app: object): void
}

/** What `millrace/next` has set up in this process. */
export interface NextServer {
  /** In a long-lived server, by base path. */
  copies: Map<string, Copies>
}

/** Global, because Next.js loads the app's file and this package once for each of its bundles, and after each edit. */
export function nextServer(): NextServer {
  return sharedByCopies('next', () => ({ copies: new Map() }))
}
