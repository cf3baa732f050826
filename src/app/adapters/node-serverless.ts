// The entry point of `millrace/serverless`.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { WakeQueue } from '../../runtime/edge/wake-queue.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { ofServerless } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Cause, Standing } from '../../work/jobs/deployment.ts'
import type { App } from '../entries/define-app.ts'
import { processHost } from '../entries/process-host.ts'
import { runtimeOf, type Runtime } from '../lifecycle/runtime.ts'
import { withDefaults } from './with-defaults.ts'

/** What a platform offers. On Netlify and Vercel, the first two are known. */
export interface ServerlessOptions {
  /** Keeps the function running after its response. If there is no such function, `wrap` your handlers. */
  waitUntil?: (promise: Promise<unknown>) => void
  /** How long the work after a write may take. Default: 25,000. */
  waitUntilMs?: number
  /**
   * A queue with delayed messages, whose consumer calls `consume`. Without one, what is due later waits for `cron`.
   *
   * The first write after a quiet moment sends its message at once. Further writes on the same instance share the next
   * one, which follows after 50 ms, or up to 250 ms if there are many. Each invocation stays alive until the queue has
   * accepted a message for its write, but only `wrap` makes the response wait. If the queue refuses it, or takes over
   * three seconds, up to four of the writes that shared it start a drain in their own invocations.
   */
  queue?: WakeQueue
}

/**
 * An app in short-lived functions. `budgetMs` is the time within which a call returns.
 *
 * On Node, the drains of a process take turns with half of its file descriptors: 512 on Vercel and Lambda, where
 * invocations share 1,024. Each open request holds one, and an endpoint that hangs keeps its sockets until the
 * timeout. If they run out anyway, Millrace logs `EMFILE` and tries again (W8).
 *
 * `app.close` also stops the drains of `cron` and `consume`, and each wakes another drain for the rest. It doesn't
 * interrupt their webhook requests, or runs that they were already winding down. If the process ends before those do,
 * their leases expire.
 */
export interface Serverless {
  /** Returns a handler that only ends when the work that its writes have started is done, even if it throws. */
  wrap<Args extends unknown[], Result>(
    handler: (...args: Args) => Result | Promise<Result>,
  ): (...args: Args) => Promise<Result>
  /** Runs everything that is due, and cleans up. Call it every minute; with a queue, once a day. */
  cron(budgetMs: number): Promise<void>
  /** Handles the bodies of messages from the queue. */
  consume(bodies: readonly unknown[], budgetMs: number): Promise<void>
}

/**
 * Connects an app to a serverless platform that has no adapter. From then on, a function that publishes or sends also
 * starts the work.
 *
 * Without a queue, drains call the app to continue a backlog. Platforms limit such calls. None of this was tested:
 *
 * | platform | calls to itself |
 * | --- | --- |
 * | Cloudflare | Need `global_fetch_strictly_public`. Error 1019 after 16 invocations. |
 * | Vercel | Recursion protection ends a chain. Protected previews refuse them. |
 * | Netlify | No documented limit. |
 * | Lambda | The caller may log a timeout, although the drain runs. Use SQS. |
 * | Deno Deploy | Status 508 on Deploy Classic. |
 *
 * @throws INVALID_INPUT for an invalid option
 */
export function serverless(app: App<unknown>, options: ServerlessOptions = {}): Serverless {
  assertArguments(ofServerless, [app, options])
  assertOptions(options)
  const runtime = runtimeOf(app)
  const { waitUntilMs, queue } = options
  const limits = waitUntilMs === undefined ? undefined : { waitUntilMs }
  const started = new AsyncLocalStorage<Promise<unknown>[]>()
  runtime.setHost(() => {
    const known = processHost(runtime)
    const work = started.getStore()
    return {
      env: queue === undefined ? known.env : withDefaults(options, known.env, { MILLRACE_QUEUE: queue }),
      limits: limits ?? known.limits,
      standing: known.standing ?? ((cause) => standingOf(runtime, cause)),
      waitUntil: work
        ? (promise) => void work.push(promise)
        : (options.waitUntil ?? known.waitUntil ?? (() => {})),
    }
  })
  const wrap: Serverless['wrap'] =
    (handler) =>
    async (...args) => {
      const work: Promise<unknown>[] = []
      try {
        return await started.run(work, handler, ...args)
      } finally {
        while (work.length > 0) await Promise.allSettled(work.splice(0))
      }
    }
  return {
    wrap,
    cron: wrap(async (budgetMs: number) => void (await runtime.drainAll(budgetMs))),
    consume: wrap(
      async (bodies: readonly unknown[], budgetMs: number) =>
        void (await runtime.drainWakes(bodies, budgetMs)),
    ),
  }
}

/** A platform that we don't know may have previews. Only the name of an environment tells them apart (J5). */
function standingOf(runtime: Runtime, cause: Cause): Standing | undefined {
  return cause === 'request' && runtime.open().settings.environment === null ? 'assumed' : undefined
}

function assertOptions(options: ServerlessOptions): void {
  const { waitUntil, waitUntilMs, queue } = options
  if (waitUntil !== undefined && typeof waitUntil !== 'function')
    throw invalidInput('waitUntil', 'must be a function')
  if (waitUntilMs !== undefined) assertInteger(waitUntilMs, 'waitUntilMs', 1)
  if (queue !== undefined && typeof queue?.send !== 'function')
    throw invalidInput('queue', 'must have a method `send`')
}
