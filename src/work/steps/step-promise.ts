type Callback = ((value: never) => unknown) | null | undefined

/** The callbacks of `Promise.race` and its kin that a step has already called. Calling them again has no effect. */
const spent = new WeakSet<object>()

/**
 * The promise of a step. It knows whether anybody still waits for it, because a run must not be parked for a wait that it
 * hasn't awaited yet, or that has lost a race: its code may be busy with something else.
 *
 * The language defines what this relies on. `await` reads a promise's `constructor`. `Promise.race`, `any` and `all` do
 * that too, and then call `then`, with a callback that is the same for all their promises if one call decides.
 */
export class StepPromise extends Promise<unknown> {
  readonly #settlers: readonly ((value: unknown) => void)[]
  readonly #onAwaited: () => void
  readonly #onCombinedLate: () => void
  #isSettled = false
  /** Those who wait for it whatever other steps do. */
  #waiters = 0
  /** Those of the waiters who only catch its error. */
  #catchers = 0
  #wasJustRead = false
  readonly #combined: (readonly [object, object])[] = []

  static {
    Object.defineProperty(this.prototype, 'constructor', {
      get(this: object): PromiseConstructor {
        if (#waiters in this) this.#noteWaiter()
        return Promise
      },
    })
  }

  /** @param onCombinedLate it has joined `Promise.race` or its kin after it had settled, so it may win at once */
  constructor(onAwaited: () => void, onCombinedLate: () => void) {
    let settlers: ((value: unknown) => void)[] = []
    super((...given) => void (settlers = given))
    this.#settlers = settlers
    this.#onAwaited = onAwaited
    this.#onCombinedLate = onCombinedLate
  }

  get isAwaited(): boolean {
    return this.#waiters > 0 || this.#combined.some((callbacks) => !callbacks.some((each) => spent.has(each)))
  }

  get isResultAwaited(): boolean {
    return this.hasContinuation || this.#combined.length > 0
  }

  /** Whether code goes on with its result, after `await` or in `then`. */
  get hasContinuation(): boolean {
    return this.#waiters > this.#catchers
  }

  /** Whether nobody would learn of its failure. */
  get isIgnored(): boolean {
    return this.#waiters === 0 && this.#combined.length === 0
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A, B>(onValue?: Callback, onError?: Callback): Promise<A | B> {
    if (this.#wasJustRead && onValue && onError) {
      this.#combined.push([onValue, onError])
      // the read before this call, and the one in it
      this.#waiters -= 2
      if (this.#isSettled) this.#onCombinedLate()
    }
    if (!onValue) this.#catchers++
    const next = super.then<A, B>(onValue as () => A, onError as () => B)
    this.#wasJustRead = false
    return next
  }

  fulfil(value: unknown): void {
    this.#settle(0, value)
  }

  /** Returns the error. */
  fail<Reason>(error: Reason): Reason {
    // the code may only await it after other steps, and that must not end the process
    this.catch(() => {})
    this.#waiters--
    this.#catchers--
    this.#settle(1, error)
    return error
  }

  #settle(how: 0 | 1, value: unknown): void {
    this.#isSettled = true
    for (const callbacks of this.#combined) spent.add(callbacks[how])
    this.#settlers[how]!(value)
  }

  #noteWaiter(): void {
    this.#waiters++
    this.#wasJustRead = true
    this.#onAwaited()
  }
}
