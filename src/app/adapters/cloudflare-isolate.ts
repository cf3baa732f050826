import type { Storage } from '../../base/ports/async-context.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'
import type { App } from '../entries/define-app.ts'
import type { AppOptions, Host } from '../lifecycle/platform.ts'

/** What the copies of Millrace in a Worker share. */
export interface Isolate {
  /** Of the entry for workerd. A framework may bundle the one for Node, whose pools would outlive their request. */
  defineApp?: <Env>(options?: AppOptions) => App<Env>
  /** The invocation that `withMillrace` is handling. */
  invocation?: Storage<Host>
  /** The Worker has Millrace's Durable Object class. */
  hasObjectClass?: true
}

/** Global, because a framework's server code can be a bundle of its own, with a second copy of the app and of Millrace. */
export function isolate(): Isolate {
  return sharedByCopies('isolate', () => ({}))
}
