// An app that runs programs: `workers` in a long-lived process, `drains`, one short invocation after the other, or
// `woken drains`, which only a write or a wake in the platform's queue starts. The first two also run the app of the videos.
import { sql } from 'drizzle-orm'
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { defineApp } from '../../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import type { DrizzlePg, TxOption } from '../../../../src/postgres/db/port.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import type { Drains } from '../../../../src/runtime/edge/drain-dispatcher.ts'
import { openProcessPool } from '../../../../src/runtime/edge/process-pool.ts'
import type { WakeQueue } from '../../../../src/runtime/edge/wake-queue.ts'
import { silentLog } from '../../../../src/base/ports/system-ports.ts'
import { giveUp, retryAfter } from '../../../../src/work/steps/give-up.ts'
import type { JobLog } from '../../../../src/work/steps/job-code.ts'
import type { StepAttempt } from '../../../../src/work/steps/step-attempt.ts'
import { callable, type Callable, type Step, type StepContext } from '../../../../src/work/steps/step.ts'
import { openJobDrains } from '../../../runtime/edge/support/job-drains.ts'
import { hostJob, type HostedJob } from '../../../work/steps/support/host-job.ts'
import { declareApprovals } from '../statuses/approvals.ts'
import { declareVideos } from '../statuses/video-jobs.ts'
import { withOutput } from './output.ts'
import { mix, retries, shapes, type Part, type Program } from './programs.ts'

/** Millrace shares it. */
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.argv[3]) })
pool.on('error', () => {})
process.on('disconnect', () => process.exit())

/** Each part has a context of its own. */
const currentPart = new AsyncLocalStorage<string>()

const logs = new WeakMap<Step, JobLog>()

const publish = (line: string, options: TxOption): Promise<unknown> =>
  app.store.stream('ledger').publish({ type: 'line', data: line }, options)
const book = (tx: DrizzlePg, line: string): unknown[] => [
  tx.execute(sql`insert into public.ledger values (${line})`),
  publish(line, { tx }),
]

const job: Callable<Program, number> = {
  name: 'program',
  [callable]: { message: (program) => ({ ...retries, dataText: JSON.stringify(program) }) },
}

const app: HostedJob = hostJob(
  process.env.DATABASE_URL!,
  {
    ...{ name: job.name, localConcurrency: 20, ...retries },
    async run(context) {
      const [step, { message, log }] = [withOutput(context), context]
      logs.set(step, log)
      const { parts, start, end } = JSON.parse(message.dataText) as Program
      if (currentPart.getStore() !== undefined) throw giveUp('the run has the context of a step')
      const result = await runParts(step, parts, start)
      if (end === 'cancelled') await step.waitFor('never')
      if (end === 'failed') throw giveUp(`gave up at ${result}`)
      return result
    },
    onFailure: ({ step, message }, { error }) =>
      step.batch('hook', (tx) => book(tx, `${(JSON.parse(message.dataText) as Program).name} ${error}`)),
  },
  pool,
)

async function runParts(step: Step, parts: Part[], start: number): Promise<number> {
  let value = start
  for (const part of parts) {
    value =
      part.kind === 'call'
        ? await step.call(part.name, job, called(part.name, part.parts, value))
        : mix(value, await currentPart.run(part.name, runPart, step, part, value))
    logs.get(step)!.info(part.name)
  }
  return value
}

function called(name: string, parts: Part[], start: number): Program {
  return { name, parts, start, end: 'succeeded' }
}

async function runPart(step: Step, part: Exclude<Part, { kind: 'call' }>, value: number): Promise<unknown> {
  const { name } = part
  const line = `${name} ${value}`
  const end = ({ attempt }: StepContext): string => {
    if ('failures' in part && attempt <= part.failures)
      throw attempt === 1 ? new Error('not yet') : retryAfter(20)
    if (currentPart.getStore() !== name) throw giveUp(`it has the context of ${currentPart.getStore()}`)
    return name
  }
  const transact = (): Promise<string> =>
    step.transaction(name, async (tx, context) => {
      await tx.execute(`set transaction isolation level ${part.isolation}`)
      return Promise.all(book(tx, line)).then(() => end(context))
    })
  switch (part.kind) {
    case 'run':
      return step.run(name, (context) => noteRepeat(context as StepAttempt).then(() => end(context)))
    case 'transaction':
      return transact()
    case 'own transaction':
      return step.transaction(name, pool, async (tx, context) => {
        await tx.query(`set transaction isolation level ${part.isolation}`)
        await tx.query('insert into public.ledger values ($1)', [line])
        return publish(line, { tx }).then(() => end(context))
      })
    case 'batch':
      return step.batch(name, (tx, context) => book(tx, `${end(context)} ${value}`))
    case 'compensated':
      return step
        .run(`${name} fails`, () => Promise.reject(shapes[part.shape].make()), {
          maxAttempts: ['given up', 'wrapped', 'combined'].includes(part.shape) ? retries.maxAttempts : 2,
        })
        .catch(async ({ cause }: { cause: Record<string, unknown> }) => {
          await transact()
          return [cause.name, cause.code, cause.status, cause.message].join(' ')
        })
    case 'sleep':
      return step.sleep(name, part.ms)
    case 'sleepUntil':
      return step.sleepUntil(name, new Date(Date.now() + part.ms))
    case 'race':
      return Promise.race([step.waitFor(`${name} loses`), step.sleep(name, part.ms)])
    case 'signal':
      return (await step.waitFor(name))?.value
    case 'timeout':
    case 'signal or timeout':
      return (await step.waitFor(name, { timeoutMs: part.ms }))?.value
    case 'parallel':
      return Promise.all(part.branches.map((parts) => runParts(step, parts, value)))
    case 'callMany': {
      const programs = part.branches.map((parts) => called(name, parts, value))
      return step.callMany(name, job, programs, { concurrency: 1 + (value % 2) })
    }
  }
}

/** Only under a valid lease: a process can be frozen right before this, for longer than its lease lasts. */
async function noteRepeat({ name, message }: StepAttempt): Promise<void> {
  await pool.query(
    `insert into public.repeats select s.name from millrace.steps s, millrace.messages m
      where s.run_id = $1 and s.name = $2 and s.position is not null and m.id = $1 and m.lease_token = $3`,
    [message.id, name, message.lease],
  )
}

function openDrains(env: Environment): Drains {
  return openJobDrains(openProcessPool({ url: process.env.DATABASE_URL }), env, () => app.deployment).drains
}

/** The test sends a message after each of its writes. */
function drainWhenWoken(): void {
  const queue: WakeQueue = {
    send: async (wake, { delaySeconds = 0 } = {}) =>
      void setTimeout(() => void drains.drainWakes([wake], 60_000), delaySeconds * 1000),
  }
  const drains = openDrains({ ...process.env, MILLRACE_QUEUE: queue })
  process.on('message', () => drains.wake({ streamIds: 'all' }))
}

async function keepDraining(drain: () => Promise<unknown>, everyMs: number): Promise<never> {
  for (;;) await Promise.allSettled([drain(), delay(everyMs)])
}

const videos = declareVideos(defineApp({ name: 'videos', log: silentLog })).app
declareApprovals(videos)

if (process.argv[2] === 'workers') await Promise.all([app.start(), videos.start()])
else if (process.argv[2] === 'woken drains') drainWhenWoken()
else {
  const drains = openDrains(process.env)
  await Promise.all([
    keepDraining(() => drains.drainAll(2000), 100),
    keepDraining(() => runtimeOf(videos).drainAll(5000), 400),
  ])
}
