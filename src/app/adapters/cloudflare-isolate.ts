import type { Storage } from '../../base/ports/async-context.ts'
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

const key = Symbol.for('millrace.isolate')

/** Global, because a framework's server code can be a bundle of its own, with a second copy of the app and of Millrace. */
export function isolate(): Isolate {
  return ((globalThis as { [key]?: Isolate })[key] ??= {})
}
