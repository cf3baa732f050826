import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { warnOfRetry } from '../../base/ports/warn-of-retry.ts'
import { foreignDatabaseNamed } from '../../postgres/db/translate-error.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import type { Clock, Ports } from '../../base/ports/ports.ts'
import type { Waker, WakeSubject } from '../../base/ports/waker.ts'
import type { ClaimScope } from './claim/claim.ts'
import { noRoom, type ClaimReport, type LookAgain } from './claim/claim-report.ts'
import type { Engine } from './engine.ts'
import { WakeGathering } from './gather-wakes.ts'
import { heldBackMs } from './limits/settings.ts'

/** The options of {@link claimInLoop}. */
export interface LoopOptions {
  engine: Engine
  /** Used by this loop alone. The loop ends when the waker does. */
  waker: Waker
  /** Calls back with each wake; returns a function that stops this. */
  onWake(callback: (subject: WakeSubject | 'all') => void): () => void
  /** Whether the wakes of other processes arrive. Then a stream without webhooks needs no claims. Default: no. */
  isListening?: () => boolean
  ports: Pick<Ports, 'clock' | 'log'>
  /** Called with the result of every claim, for readiness and tests. */
  onClaim?: (report: ClaimReport) => void
}

/** The pause after a failed claim. It doubles with each further failure, up to a minute. */
const errorPauses = { minMs: 1_000, maxMs: 60_000 }
/** The longest pause while the database can't be reached: it may be back at any moment, and without LISTEN, nothing says so. */
const outagePauseMs = 2_000
/**
 * If some of a stream's webhooks are being worked on here, a wake is most likely for them, and they are reading
 * already. The claim, for all others, waits a moment and serves several wakes.
 */
const siblingsMs = 100
/**
 * If all of a stream's webhooks are being worked on here, none is left to claim. This claim only makes sure.
 */
const wholeMs = 1_000
/** After this long, a claim is a full one again, which finds what other workers have left meanwhile. */
const fullClaimMs = 1_000
/** Due times reach us rounded up and a response late, so what seems this far away may be due already. */
const dueSoonMs = 25

/**
 * Drives an engine until the waker ends. It claims at the start, on wakes (only for the streams concerned), when
 * something is due and, if no wakes arrive, on polls. While it is idle, it sends no statement at all. It doesn't
 * stop the engine.
 */
export async function claimInLoop(options: LoopOptions): Promise<void> {
  const { engine, waker, ports, onClaim } = options
  const wanted = createWanted(ports.clock, engine.leaseMs)
  wanted.everything()
  const gathering = new WakeGathering(ports.clock, waker)
  const offWake = options.onWake((subject) => {
    if (!noteWake(subject, options, wanted)) return
    if (wanted.hasStream(subject)) gathering.woken()
    waker.wake()
  })
  engine.onLaneEnd((again, hasRoom) => {
    if (wanted.laneEnded(again, hasRoom)) waker.wake()
  })
  let dueAt = Infinity
  let fullClaimAt = 0
  const backoff = createBackoff(errorPauses)
  let told = false
  for (;;) {
    const knownAt = Math.min(dueAt, wanted.retryAt)
    const scope = wanted.take()
    if (scope !== null) {
      gathering.beforeClaim()
      scope.isDue ||= ports.clock.now() >= Math.min(fullClaimAt, knownAt - dueSoonMs)
      const report = await claimOrLog(engine, scope, ports)
      const now = ports.clock.now()
      if (typeof report === 'string' || report === noRoom) scope.webhooks.forEach(wanted.webhook)
      if (typeof report === 'string') {
        wanted.everything()
        dueAt = now + Math.min(backoff.next(), report === 'outage' ? outagePauseMs : Infinity)
      } else {
        backoff.reset()
        onClaim?.(report)
        if (report.full) wanted.everythingOnceFree()
        else if (report.more) {
          wanted.everything()
          waker.wake()
        }
        noteSkipped(scope, report, wanted)
        dueAt = report.nextDueInMs === null ? Infinity : now + Math.max(report.nextDueInMs, 0)
        if (report.isSmall === true) dueAt = Math.min(dueAt, knownAt)
        else fullClaimAt = now + fullClaimMs
        // a worker that polls has to be near if the one that does the work is lost
        if (report.started > 0 || report.elsewhere.length > 0) waker.active()
        told = tellForeign(report, told, ports)
        await gathering.afterClaim(report.more || report.full)
      }
    }
    const nextAt = Math.min(dueAt, wanted.laterAt)
    const why = await waker.wait({ dueInMs: nextAt - ports.clock.now(), keepsPoll: true })
    if (why === 'aborted') break
    if (why === 'poll') {
      engine.wakeAll()
      wanted.everything()
    }
    if (why === 'due') wanted.due()
  }
  offWake()
}

/** Returns whether there is something to claim. */
function noteWake(
  subject: WakeSubject | 'all',
  { engine, isListening }: LoopOptions,
  wanted: Wanted,
): boolean {
  const id = subject.slice(1)
  if (subject === 'all' || subject === 'f') {
    engine.wakeAll()
    wanted.everything()
  } else if (subject.startsWith('s')) {
    const any = engine.wake(Number(id))
    if (!engine.mayHaveWebhooks(Number(id)) && isListening?.()) return false
    if (!any || engine.hasTenants(Number(id))) wanted.stream(Number(id))
    else if (engine.holdsAll(Number(id))) wanted.wholeStream(Number(id))
    else wanted.streamSoon(Number(id))
  } else if (subject.startsWith('w') && !engine.recheck(id)) {
    // the webhook may just have been resumed
    wanted.webhook(id)
  } else return false
  return true
}

/** Plans another look at what a claim had to skip, because no wake may come for it. */
function noteSkipped(scope: Required<ClaimScope>, report: ClaimReport, wanted: Wanted): void {
  const { held, heldBack, elsewhere } = report
  if (held && scope.streams === 'all') wanted.streamLater('all')
  for (const streamId of heldBack) wanted.streamLater(streamId)
  const locked = new Set(held ? scope.webhooks : [])
  for (const id of elsewhere)
    if (locked.has(id)) wanted.webhookLater(id)
    else wanted.webhookAfterLease(id)
}

async function claimOrLog(
  engine: Engine,
  scope: ClaimScope,
  ports: Pick<Ports, 'clock' | 'log'>,
): Promise<ClaimReport | 'outage' | 'error'> {
  try {
    return await engine.claim(scope)
  } catch (error) {
    warnOfRetry(ports, { err: error }, 'Could not claim webhooks; retrying')
    return isMillraceError(error) && error.code === 'DATABASE_UNAVAILABLE' ? 'outage' : 'error'
  }
}

function tellForeign(report: ClaimReport, told: boolean, { log }: Pick<Ports, 'log'>): boolean {
  const foreign = report.foreignEnvironment
  if (foreign !== null && !told) {
    log.error(foreign, foreignDatabaseNamed(foreign.environment))
  }
  if (foreign === null && told) log.info({}, 'The database now belongs to this environment: delivery resumes')
  return foreign !== null
}

type Wanted = ReturnType<typeof createWanted>

/** Collects what the next claim should look at while the last one is running. */
function createWanted(clock: Clock, leaseMs: number) {
  let all = false
  let allOnceFree = false
  let due = false
  let streams = new Set<number>()
  let webhooks = new Set<string>()
  const heldBack = createLater<number | 'all'>(clock, heldBackMs)
  const siblings = createLater(clock, siblingsMs)
  const whole = createLater(clock, wholeMs)
  const heldBackOf = createLater<string>(clock, heldBackMs)
  const elsewhere = createLater<string>(clock, leaseMs)
  /** The next retry of webhooks that were released after the last claim began, because that claim may have missed it. */
  let retryAt = Infinity

  function scope(): Required<ClaimScope> | null {
    if (!all && !due && streams.size + webhooks.size === 0) return null
    // otherwise, the streams with new wakes would get all the room that becomes free
    return { streams: all || allOnceFree ? 'all' : [...streams], webhooks: [...webhooks], isDue: due }
  }

  return {
    everything: () => void (all = true),
    /** The claim was full: claim everything again once there is room. */
    everythingOnceFree: () => void (allOnceFree = true),
    due: () => void (due = true),
    stream: (id: number) => void streams.add(id),
    /** Whether a wake is about a stream that the next claim looks at. */
    hasStream: (subject: string) => subject.startsWith('s') && streams.has(Number(subject.slice(1))),
    streamSoon: siblings.add,
    streamLater: heldBack.add,
    wholeStream: whole.add,
    webhook: (id: string) => void webhooks.add(id),
    webhookLater: heldBackOf.add,
    webhookAfterLease: elsewhere.add,
    /** Returns whether there is something to claim, now or later. */
    laneEnded(again: LookAgain, hasRoom: boolean): boolean {
      const takesMore = allOnceFree && hasRoom
      if (takesMore) {
        all = true
        allOnceFree = false
      }
      if (again.at === 'stream') streams.add(again.streamId)
      if (again.at === 'stream later') heldBack.add(again.streamId)
      if (again.at === 'webhook') webhooks.add(again.webhookId)
      if (again.at === 'webhook later') heldBackOf.add(again.webhookId)
      if (again.at !== 'nothing') return true
      const isNext = again.retryAt < retryAt
      if (isNext) retryAt = again.retryAt
      return takesMore || isNext
    },
    get retryAt() {
      return retryAt
    },
    /** When to claim what is delayed, and retries; Infinity: there are none. */
    get laterAt() {
      return Math.min(heldBack.at, siblings.at, whole.at, heldBackOf.at, elsewhere.at, retryAt)
    },
    take(): Required<ClaimScope> | null {
      for (const id of [...heldBack.take(), ...siblings.take(), ...whole.take()])
        if (id === 'all') all = true
        else streams.add(id)
      for (const id of [...heldBackOf.take(), ...elsewhere.take()]) webhooks.add(id)
      const taken = scope()
      if (taken !== null) {
        retryAt = Infinity
        allOnceFree = false
      }
      all = false
      due = false
      streams = new Set()
      webhooks = new Set()
      return taken
    },
  }
}

/** The most ids in one claim. The next claims take the rest. */
const mostAtOnce = 1_000

/** Streams or webhooks that are claimed after a delay, counted from the first one added. */
function createLater<Id = number>(clock: Clock, delayMs: number) {
  const ids = new Set<Id>()
  let at = Infinity
  return {
    add(id: Id) {
      ids.add(id)
      at = Math.min(at, clock.now() + delayMs)
    },
    get at() {
      return at
    },
    /** Returns those whose delay is over. */
    take(): Id[] {
      if (clock.now() < at) return []
      const taken = [...ids].slice(0, mostAtOnce)
      for (const id of taken) ids.delete(id)
      if (ids.size === 0) at = Infinity
      return taken
    },
  }
}
