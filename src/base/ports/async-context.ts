/** A value that follows some work through its awaits. In runtimes without `AsyncLocalStorage`, there is never one. */
export interface AsyncContext<Value> {
  run<Result>(value: Value, work: () => Promise<Result>): Promise<Result>
  get(): Value | undefined
  /** Runs `work`, and all that it starts, without the value. */
  exit<Result>(work: () => Result): Result
}

/** The part of `AsyncLocalStorage` that is needed. */
export interface Storage<Value> {
  run<Result>(value: Value, work: () => Result): Result
  getStore(): Value | undefined
  disable?(): void
}

/** It is only switched on while work runs in it. */
export function createAsyncContext<Value>(): AsyncContext<Value> {
  let storage: Storage<Value | undefined> | undefined
  let running = 0
  return {
    get: () => storage?.getStore(),
    exit: (work) => (storage?.getStore() === undefined ? work() : storage.run(undefined, work)),
    async run(value, work) {
      storage ??= createStorage()
      if (storage === undefined) return work()
      running++
      try {
        return await storage.run(value, work)
      } finally {
        if (--running === 0) switchOff(storage)
      }
    },
  }
}

/** Whether a context in use slows down every promise in the process. Node does that before version 24, with hooks. */
export function slowsPromises(): boolean {
  return '_propagate' in Object(createStorage())
}

/** Looked up instead of imported, because bundles for browsers and edge runtimes can't import Node modules. */
function createStorage<Value>(): Storage<Value> | undefined {
  type Hooks = { AsyncLocalStorage?: new () => Storage<Value> }
  const runtime = globalThis as Hooks & {
    process?: { getBuiltinModule?: (name: string) => Hooks | undefined }
  }
  const Found =
    runtime.process?.getBuiltinModule?.('node:async_hooks')?.AsyncLocalStorage ?? runtime.AsyncLocalStorage
  return Found && new Found()
}

/** Before version 24, Node slows down every promise in the process while a context is in use. */
function switchOff(storage: Storage<unknown>): void {
  try {
    storage.disable?.()
  } catch {
    // not every runtime supports this, and those that don't aren't slowed down
  }
}
