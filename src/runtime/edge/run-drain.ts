import { earlier } from '../../base/ports/earlier.ts'
import { createDatabaseClock } from '../../postgres/db/database-clock.ts'
import { currentScope } from '../../postgres/db/drivers/invocation-scope.ts'
import { foreignDatabaseNamed } from '../../postgres/db/translate-error.ts'
import { ringFor } from '../doorbell/ring-app.ts'
import { aroundStatements, type Around } from '../drains/around-statements.ts'
import { drain, type DrainOptions } from '../drains/drain.ts'
import { reportOf, type CronReport, type Drained } from '../drains/report.ts'
import { endsWithin, within } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { createDelivery } from '../../webhooks/engine/attempt/attempt.ts'
import { createSigner } from '../../webhooks/signing/sign.ts'
import { advise } from './advise.ts'
import type { DrainSetup } from './drain-setup.ts'
import { leaveRequests } from './leave-requests.ts'
import { noteRefusal } from './session-pooler.ts'
import { syncDeployment } from './sync-deployment.ts'
import { leaveTimer, sendTimer } from './timers.ts'
import { callForHelp, runEverything, runNow, type Timer } from './wake-queue.ts'

/** One run of {@link runDrain}. */
export interface Run extends Pick<
  DrainOptions,
  'cause' | 'streams' | 'budgetMs' | 'holdsBackWakes' | 'stopping'
> {
  /** Requests that the invocation may have made before. Default: 0. */
  usedRequests?: number
  /** The timers that have started it. Default: none. */
  fired?: readonly Timer[]
  /** A request to the app's doorbell has started it. Default: false. */
  isRing?: boolean
}

/** If a drain got nothing done, the next one waits this long, so that they don't call each other in a busy loop. */
const inVainMs = 1_000

/** A request that takes longer no longer keeps the next one waiting. If no connection is free, the platform does. */
const lineMs = 1_000

/** Attempts leave one connection free. Statements and wakes take turns on it. */
function createLine(clock: Clock): Around {
  let free: Promise<unknown> = Promise.resolve()
  return (request) => {
    const answer = free.then(request)
    free = free.then(() => endsWithin(clock, lineMs, answer))
    return answer
  }
}

/** Runs a drain in this invocation, and arranges for others to do what it leaves. */
export async function runDrain(setup: DrainSetup, run: Run): Promise<CronReport> {
  const { settings, ports, limits, queue, ringItself, tokens } = setup
  const { clock, log } = ports
  const endAt = clock.now() + run.budgetMs
  const inLine: Around = limits.connections < Infinity ? createLine(clock) : (request) => request()
  const call = queue === undefined ? ringItself : () => queue.send(callForHelp)
  const calls: Promise<unknown>[] = []
  const tell = (error: unknown): void => log.warn({ err: error }, 'Could not start another drain')
  const deployment = await setup.deployment?.()
  const worker = deployment ? `drain:${deployment.hash.slice(0, 8)}` : 'drain'
  const db = aroundStatements({ ...setup.db, worker }, (statement) =>
    inLine(statement).catch((error) => noteRefusal(ports, error)),
  )
  const usedRequests =
    (run.usedRequests ?? 0) + (deployment ? await syncDeployment(setup, deployment, run) : 0)
  const sealer = await setup.sealer()
  const sender = setup.openSender()
  const databaseClock = createDatabaseClock(db, ports)
  const sending = { sender, createSigner, sealer, ports: { ...ports, clock: databaseClock } }
  try {
    const drained = await drain({
      ...{ ...run, ...sending, db, environment: settings.environment, onTime: databaseClock.learn },
      ...(deployment && { deployment, budgetMs: Math.max(0, endAt - clock.now()) }),
      delivery: createDelivery({ ...sending, tokens, formats: setup.formats }),
      relayDb: setup.db,
      maxRequests: limits.requests - usedRequests,
      maxConnections: limits.connections,
      invocation: currentScope()?.invocation,
      maxDrains: limits.drains,
      scalesAtOnce: queue?.scalesAtOnce === true,
      isTimeStopped: limits.isTimeStopped,
      callAnother: call && (() => void calls.push(inLine(call).catch(tell))),
      wakeApp: (url) => void calls.push(inLine(() => ringFor('Webhooks', url, settings.rootKey, ports))),
      leftRequests:
        sender.refusal && leaveRequests(setup, sender.refusal, (ring) => void calls.push(inLine(ring))),
      othersBudgetMs: queue === undefined ? limits.waitUntilMs : undefined,
      settings: { leaseMs: settings.leaseMs },
    })
    deployment?.learn(drained.jobs?.state)
    if (drained.cutShort > 0)
      advise(ports, 'warn', { attempts: drained.cutShort, budgetMs: run.budgetMs }, cutShortAdvice(run))
    const bounds = { ms: Math.max(0, endAt - clock.now()), what: 'starting the next drain' }
    const nextDueInMs = earlier(drained.nextDueInMs, deployment?.contestInMs?.() ?? null)
    await within(clock, bounds, handOn(setup, run, { ...drained, nextDueInMs }))
    return reportOf(drained)
  } finally {
    await endsWithin(clock, Math.max(0, endAt - clock.now()), Promise.all([sender.close(), ...calls]))
  }
}

function cutShortAdvice({ cause }: Run): string {
  const remedy =
    cause === 'write' ? 'Set MILLRACE_QUEUE, or raise limits.waitUntilMs' : 'Pass a larger budgetMs'
  return `Attempts timed out early, because their timeout is longer than the drain's budget. They may still be running when they are retried. ${remedy} if your platform allows it`
}

async function handOn(
  setup: DrainSetup,
  { cause, fired = [], isRing }: Run,
  drained: Drained,
): Promise<void> {
  const { db, settings, ports, queue } = setup
  const { clock, log } = ports
  const { foreignEnvironment: foreign, cut, progressed, nextDueInMs, timers, left } = drained
  if (foreign !== null)
    return log.error(
      { database: foreign.environment, worker: settings.environment },
      foreignDatabaseNamed(foreign.environment),
    )
  // its public address may lead to the deployment that knows them (J2)
  if (
    queue === undefined &&
    cause === 'write' &&
    isRing !== true &&
    !cut &&
    drained.jobs?.othersWait === true
  )
    await setup.ringItself?.().catch((err: unknown) => log.warn({ err }, 'Could not start another drain'))
  if (queue === undefined) return handOnWithoutQueue(setup, drained)
  if (cut && progressed) await queue.send(left.chores ? runEverything(clock) : runNow)
  // only a timer without a row cleans up; if that is in vain too, the rest waits for the cron
  else if (left.chores && cause !== 'chores')
    await sendTimer({ queue, clock }, [{ at: clock.date().getTime() + inVainMs, row: 0 }])
  else if (nextDueInMs !== null)
    await leaveTimer({ db, queue, clock }, { inMs: cut ? inVainMs : nextDueInMs, timers, fired })
}

async function handOnWithoutQueue({ ports, ringItself }: DrainSetup, drained: Drained): Promise<void> {
  const { forCron, lacks, ...left } = drained.left
  if (forCron.length > 0)
    advise(
      ports,
      'info',
      { queues: forCron },
      'Messages wait for the cron, because they may take longer than the time after a response. To start them at once, set MILLRACE_QUEUE or a shorter timeoutMs, or raise limits.waitUntilMs',
    )
  if (!drained.cut) return
  const why =
    lacks === 'time' ? 'has less time left than the next attempt may take' : 'ran out of subrequests'
  const waits = `The drain ${why}, and the rest waits for the next write or cron run`
  if (ringItself === undefined)
    return advise(
      ports,
      'warn',
      left,
      `${waits}. Set MILLRACE_QUEUE or MILLRACE_PUBLIC_URL to continue at once`,
    )
  if (!drained.progressed) return advise(ports, 'warn', left, waits)
  await ringItself().catch((error: unknown) =>
    advise(ports, 'warn', { ...left, err: error }, `${waits}, because the app could not call itself`),
  )
}
