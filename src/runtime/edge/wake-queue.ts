import type { Clock } from '../../base/ports/ports.ts'
import { uncached } from '../../base/ports/uncached.ts'
import type { Environment } from '../../admin/settings/settings.ts'

/** The part of a platform's queue that Millrace needs. Cloudflare's binding has this interface. */
export interface WakeQueue {
  /** @param options `delaySeconds`: delay the message by this much, up to `maxDelaySeconds` */
  send(body: unknown, options?: { delaySeconds?: number }): Promise<unknown>
  /**
   * The longest delay that the platform supports. For longer delays, Millrace sends several messages. Default:
   * 43,200 (12 hours).
   */
  maxDelaySeconds?: number
  /** @internal On Cloudflare: a wake never waits for a running drain to return. */
  scalesAtOnce?: true
}

/** A message in the queue. It is only a hint: the database decides what is due. */
export interface Wake {
  /** Streams that may have something to deliver. */
  streamIds?: readonly number[]
  /** Anything may be due now. */
  all?: true
  /** A timer: when something is due. */
  timer?: Timer
  /** Timers after that one, which arrived early in the same batch. */
  later?: readonly Timer[]
  /** How many times in a row this run has failed. */
  failures?: number
  /** The id of a probe of `millrace doctor`. */
  probe?: string
  /** A busy drain has sent it, so it shouldn't share an invocation with other wakes. */
  help?: true
  /** For Durable Objects: when the sender's version was uploaded. */
  uploadedAt?: number
  /** How many times it has been repeated, because an older version got it. */
  repeats?: number
}

/** A wake for a later time. */
export interface Timer {
  /** By the platform's clocks, in milliseconds since 1970. */
  at: number
  /** The same time by the database's clock, which identifies its row in `timers`. */
  row: number
}

/** The wake for a run that also cleans up. It has no row in the database, because nobody checks for it. */
export function runEverything(clock: Clock, delaySeconds = 0): Wake {
  return { timer: { at: clock.date().getTime() + delaySeconds * 1000, row: 0 } }
}

/** The wake for a run that delivers whatever is due. */
export const runNow: Wake = { all: true }

/** The wake for one more drain, beside those that are running. */
export const callForHelp: Wake = { all: true, help: true }

/** The queue in MILLRACE_QUEUE; undefined: there is none. */
export function wakeQueueOf(env: Environment): WakeQueue | undefined {
  const binding = env.MILLRACE_QUEUE as WakeQueue | undefined
  if (typeof binding?.send !== 'function') return undefined
  const { maxDelaySeconds, scalesAtOnce } = binding
  return {
    ...(maxDelaySeconds !== undefined && { maxDelaySeconds }),
    ...(scalesAtOnce && { scalesAtOnce }),
    // the client of Vercel Queues uses the global `fetch`
    send: (...message) => uncached(() => binding.send(...message)),
  }
}

/** The combined contents of some messages. */
export interface Wakes {
  /** Without duplicates. */
  streamIds: number[]
  all: boolean
  timers: Timer[]
  failures: number
  probes: string[]
}

/** Parses messages. Invalid ones are dropped, because retrying them wouldn't help. */
export function readWakes(bodies: readonly unknown[]): Wakes {
  const wakes = bodies.map((body) => (body ?? {}) as Partial<Wake>)
  const numbers = (found: unknown[]): number[] =>
    [...new Set(found)].filter((found): found is number => Number.isSafeInteger(found))
  const timers = wakes
    .flatMap(({ timer, later }) => [timer, later].flat())
    .filter((timer): timer is Timer => [timer?.at, timer?.row].every(Number.isSafeInteger))
  return {
    streamIds: numbers(wakes.flatMap(({ streamIds }) => streamIds ?? [])),
    all: wakes.some(({ all }) => all === true),
    timers: [...new Map(timers.map((timer) => [`${timer.at} ${timer.row}`, timer])).values()],
    failures: Math.max(0, ...numbers(wakes.map(({ failures }) => failures))),
    probes: wakes.map(({ probe }) => probe).filter((probe) => typeof probe === 'string'),
  }
}
