import { AsyncLocalStorage, AsyncResource, executionAsyncResource } from 'node:async_hooks'
import { Client, type Dispatcher } from 'undici/index.js'
import { detached } from '../../../../src/app/lifecycle/detach.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import type { DrivenProcess } from './driven-process.ts'

/**
 * An app takes no ports: it uses the timers, dates, variables and connections of its process. So while this is open, each
 * driven process has its own globals, and all other code keeps the real ones.
 */
export interface DrivenGlobals {
  /** Runs code in a process. What it starts stays there. */
  inside<T>(process: DrivenProcess, env: Environment, code: () => T): T
  /** Runs code with the real globals. */
  outside<T>(code: () => T): T
  close(): void
}

interface Scope {
  process: DrivenProcess
  env: Environment
  /** Where an app finds the one that its process has started before. */
  started: Map<unknown, unknown>
}

class DrivenTimer {
  readonly clear: () => void

  constructor({ ports: { clock } }: DrivenProcess, callback: () => void, ms: number) {
    const handle = clock.setTimeout(AsyncResource.bind(callback), ms)
    this.clear = () => clock.clearTimeout(handle)
  }

  unref(): this {
    return this
  }
}

export function driveGlobals(): DrivenGlobals {
  const scopes = new AsyncLocalStorage<Scope>()
  const restores: (() => void)[] = []

  function define(owner: object, name: PropertyKey, descriptor: PropertyDescriptor): void {
    const original = Object.getOwnPropertyDescriptor(owner, name)
    Object.defineProperty(owner, name, { configurable: true, ...descriptor })
    restores.push(() =>
      original ? Object.defineProperty(owner, name, original) : Reflect.deleteProperty(owner, name),
    )
  }
  /** The property has another value for code in a process. */
  function replaceValue(owner: object, name: PropertyKey, valueIn: (scope: Scope) => unknown): void {
    const real: unknown = Reflect.get(owner, name)
    define(owner, name, { get: () => (scopes.getStore() ? valueIn(scopes.getStore()!) : real) })
  }
  /** The choice is made at each call, because callers keep functions. */
  function replaceCall(
    owner: object,
    name: string,
    callIn: (process: DrivenProcess) => (...given: never[]) => unknown,
  ): void {
    const value = new Proxy(Reflect.get(owner, name) as () => unknown, {
      apply: (real, self, given) =>
        Reflect.apply(scopes.getStore() ? callIn(scopes.getStore()!.process) : real, self, given),
    })
    define(owner, name, { value, writable: true })
  }

  const [RealDate, realClear] = [Date, clearTimeout]
  replaceCall(
    globalThis,
    'setTimeout',
    (process) =>
      (callback: () => void, ms = 0) =>
        new DrivenTimer(process, callback, ms),
  )
  replaceCall(
    globalThis,
    'clearTimeout',
    () => (timer: NodeJS.Timeout) => (timer instanceof DrivenTimer ? timer.clear() : realClear(timer)),
  )
  // like the real one, it sends no fragment
  replaceCall(
    globalThis,
    'fetch',
    ({ ports }) =>
      (url: string | Request, init?: RequestInit) =>
        ports.fetch(typeof url === 'string' ? url.split('#')[0]! : url, init),
  )
  replaceCall(performance, 'now', ({ ports }) => ports.clock.now)
  replaceCall(Math, 'random', ({ ports }) => ports.random)
  replaceCall(Client.prototype, 'dispatch', dispatchFrom)
  replaceValue(globalThis, 'Date', ({ process }) =>
    dateOf(RealDate, () => scopes.exit(process.ports.clock.date).getTime()),
  )
  replaceValue(globalThis, Symbol.for('millrace.started'), ({ started }) => started)
  replaceValue(process, 'env', ({ env }) => env)
  define(AsyncLocalStorage.prototype, 'run', { value: runUntilEnd(scopes), writable: true })
  // an app's background work leaves the contexts of its caller, but not its process
  const root = detached(executionAsyncResource) as AsyncResource
  const inRoot = AsyncResource.prototype.runInAsyncScope.bind(root)
  const keepingProcess = (work: () => unknown, scope = scopes.getStore()): unknown =>
    inRoot(() => (scope === undefined ? work() : scopes.run(scope, work)))
  define(root, 'runInAsyncScope', { value: keepingProcess })
  return {
    inside: (process, env, code) => scopes.run({ process, env, started: new Map() }, code),
    outside: (code) => scopes.exit(code),
    close() {
      for (const restore of restores) restore()
      scopes.disable()
    },
  }
}

/**
 * Ends an AsyncLocalStorage with the only process that has used it. Before Node 24, each one slows down every promise until
 * it is disabled, and each invocation of an app makes one.
 */
function runUntilEnd(scopes: AsyncLocalStorage<Scope>) {
  const { run } = AsyncLocalStorage.prototype
  const users = new WeakMap<object, DrivenProcess | undefined>([[scopes, undefined]])
  return function (this: AsyncLocalStorage<unknown>, ...given: unknown[]): unknown {
    const process = scopes.getStore()?.process
    if (!users.has(this)) {
      users.set(this, process)
      process?.onEnd(() => users.get(this) === process && this.disable())
    } else if (users.get(this) !== process) users.set(this, undefined)
    return Reflect.apply(run, this, given)
  }
}

function dateOf(RealDate: DateConstructor, now: () => number): DateConstructor {
  return new Proxy(RealDate, {
    construct: (_, given) => Reflect.construct(RealDate, given.length === 0 ? [now()] : given),
    get: (_, name) => (name === 'now' ? now : Reflect.get(RealDate, name)),
  })
}

/** Takes the requests of Node's sender to the driven endpoints, before anything is resolved or connected. */
function dispatchFrom(process: DrivenProcess) {
  return function (
    this: Client,
    request: Dispatcher.DispatchOptions,
    handler: Required<Dispatcher.DispatchHandler>,
  ): boolean {
    // a client doesn't tell its origin in any other way
    const origin: URL = Reflect.get(
      this,
      Object.getOwnPropertySymbols(this).find(({ description }) => description === 'url')!,
    )
    const aborting = new AbortController()
    const controller = { abort: () => aborting.abort() } as unknown as Dispatcher.DispatchController
    process.onEnd(() => aborting.abort())
    handler.onRequestStart(controller, {})
    const { headers, body } = request as RequestInit
    void process.reach(new URL(request.path, origin).href, { headers, body, signal: aborting.signal }).then(
      async (response) => {
        handler.onResponseStart(controller, response.status, Object.fromEntries(response.headers))
        handler.onResponseData(controller, Buffer.from(await response.arrayBuffer()))
        handler.onResponseEnd(controller, {})
      },
      (error: Error) => handler.onResponseError(controller, error),
    )
    return true
  }
}
