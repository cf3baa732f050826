import type { QueueChange } from '../../../../src/base/api/queue.ts'
import { leaseMessages } from '../../../../src/work/queues/claim-messages.ts'
import type { MessageOf } from '../../../../src/work/queues/queue-handle.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { validateMessage } from '../../../../src/work/queues/validate-message.ts'
import { signalRun } from '../../../../src/work/steps/control-runs.ts'
import { saveSteps } from '../../../../src/work/steps/save-steps.ts'
import { callable, type Callable } from '../../../../src/work/steps/step.ts'
import {
  changeSharedLimits,
  dedupeKey,
  firstStep,
  leaseMs,
  operations,
  tenant,
  type Subject,
} from './message-operations.ts'
import type { Scene } from './pairs.ts'
import type { Jobs, Stage } from './stage.ts'

/** For `step.call`, in every way. */
export const child: Callable<null, unknown> = {
  name: 'child',
  [callable]: { message: () => ({ dataText: 'null', leaseMs }) },
}

const jobs: Jobs = {
  job: {
    run({ data, step }) {
      if (data === 'waits') return step.waitFor('go')
      if (data === 'calls many') return step.callMany('children', child, []).catch(() => {})
      return data === 'calls' ? step.call('child', child, null).catch(() => {}) : null
    },
  },
  child: { run: () => null },
}

const noLimits = {
  concurrency: null,
  keyConcurrency: null,
  keyOrder: null,
  rateLimit: null,
  keyRateLimit: null,
}

/** Sends some messages to a queue with these limits. The first one is the subject, and the second the other. */
async function send(
  { platform }: Stage,
  name: string,
  [first, ...rest]: Partial<MessageOf<unknown>>[],
  limits: QueueChange = {},
): Promise<Subject> {
  const queue = platform.quietStore.queue(name)
  await queue.configure({ ...noLimits, ...limits })
  const subject = { ...first, headers: { [tenantHeader]: tenant }, dedupeKey, dedupeMode: 'replace' as const }
  const [sent, other] = await queue.sendMany(
    [subject, ...rest].map((given) => ({ data: 0, leaseMs, ...given })),
  )
  const lease = crypto.randomUUID()
  return {
    queue: name,
    id: sent!.id,
    lease,
    key: first?.key ?? null,
    other: other && { queue: name, id: other.id },
  }
}

/** Another worker claims the subject, and then does only what the pair does. */
async function claim({ platform }: Stage, subject: Subject, limit = 1, forMs = leaseMs): Promise<Subject> {
  const { messages } = await leaseMessages(platform.quietStore.db, subject.queue, { limit, leaseMs: forMs })
  return { ...subject, id: messages[0]!.id, lease: messages[0]!.lease }
}

async function park(stage: Stage): Promise<Subject> {
  const run = await claim(stage, await send(stage, 'job', [{ data: 'waits' }]))
  await saveSteps(
    stage.platform.quietStore.db,
    firstStep(run, { name: 'go', kind: 'signal', state: 'waiting' }),
  )
  return run
}

/** The messages that a worker could have claimed a second ago, if they had been in this state. */
const due = `
  select m.state, m.key from millrace.messages m join millrace.queues q on q.id = m.queue_id
    cross join lateral (
      select count(*) filter (where o.state = 'leased') as leased,
          count(*) filter (where o.state = 'leased' and o.key = m.key) as leased_of_key,
          count(*) filter (where o.key = m.key and o.id < m.id) as ahead
        from millrace.messages o where o.queue_id = m.queue_id) o
    where m.due_at < now() - interval '1 second'
      or m.state in ('ready', 'blocked') and m.due_at is null and o.leased < coalesce(q.concurrency, 1000)
        and o.leased_of_key < coalesce(q.key_concurrency, 1) and (o.ahead = 0 or q.key_concurrency > 1)`

/** All messages, except runs that rightly wait for their signal. */
const unfinished = `
  select m.state, m.key from millrace.messages m
    where m.state <> 'delayed'
      or not exists (select from millrace.steps s where s.run_id = m.id and s.name = 'go' and s.state = 'waiting')`

/** First what is due now, and then what is left after the leases of crashed workers, which would repair a lost wake. */
async function left(_: Subject, { platform }: Stage): Promise<unknown[]> {
  const overdue = await platform.sql(due)
  if (overdue.length > 0) return overdue
  await platform.advance(leaseMs)
  return platform.sql(unfinished)
}

type Setting = Pick<Scene<Subject>, 'name' | 'arrange' | 'operations'>

function ofJob(setting: Setting): Scene<Subject> {
  return { ...setting, ways: ['a started app', 'drains'], jobs, left }
}

function ofTarget(setting: Setting): Scene<Subject> {
  async function prepare({ platform }: Stage): Promise<void> {
    platform.endpoints.answer = () => ({ afterMs: 20 })
    await platform.target('mail')
  }
  return { ...setting, ways: ['a process', 'drains'], prepare, left }
}

function pick(...names: (keyof typeof operations)[]): Scene<Subject>['operations'] {
  return names.map((name) => operations[name])
}

const keyed = { key: 'a' }

/** A run of `job` has the only place of a shared limit, and a run of `child` waits for it. */
function underSharedLimit(
  option: 'concurrency' | 'keyConcurrency',
  operations: Setting['operations'],
): Scene<Subject> {
  const limit = { name: 'api', options: { [option]: 1 } }
  return {
    name: `a run that has the only place of a shared ${option}`,
    ways: ['a started app', 'drains'],
    jobs: { job: { ...jobs.job!, limit }, child: { ...jobs.child!, limit } },
    operations,
    async arrange(stage) {
      await stage.platform.sql(changeSharedLimits, [1])
      await stage.platform.sql('select millrace.declare_limits()')
      const run = await claim(stage, await send(stage, 'job', [keyed]))
      const other = await send(stage, 'child', [keyed])
      await leaseMessages(stage.platform.quietStore.db, 'child', { limit: 1 })
      return { ...run, other }
    },
    async left(_, { platform }) {
      const overdue = await platform.sql(`
        select m.state from millrace.messages m where m.state <> 'leased'
          and (select count(*) from millrace.messages where state = 'leased') < (select min(amount) from millrace.job_limits)
          and (${option === 'concurrency'} or not exists (select from millrace.stopping_runs where until > now()))`)
      if (overdue.length > 0) return overdue
      await platform.advance(leaseMs)
      return platform.sql(unfinished)
    },
  }
}

/** The states of a message or a run, each with the operations that can touch it then. */
export const messageScenes: Scene<Subject>[] = [
  ofJob({
    name: 'a ready run with another behind it',
    arrange: (stage) => send(stage, 'job', [keyed, keyed]),
    operations: pick('lock', 'claim', 'replace', 'putOff', 'cancel', 'signal', 'cancelRun', 'erase'),
  }),
  ofJob({
    name: 'a ready run in a queue with a front',
    async arrange(stage) {
      await stage.platform.sql(`delete from millrace.queue_fronts;
        insert into millrace.queue_fronts (queue_id, rank, priorities, ids, due_at, counted_at, moved_at)
          select id, -1, '{-32768}', '{0}', '-infinity', '-infinity', now() from millrace.queues`)
      return send(stage, 'job', [{}])
    },
    operations: pick('lock', 'claim', 'signal'),
  }),
  ofJob({
    name: 'a run whose delay has ended',
    async arrange(stage) {
      const run = await send(stage, 'job', [{ delayMs: 1 }])
      return stage.platform.advance(2).then(() => run)
    },
    operations: pick('lock', 'claim', 'sweep', 'signal', 'awaitResult'),
  }),
  ofJob({
    name: 'a run that waits for a signal',
    arrange: park,
    operations: pick('lock', 'signal', 'signalElse', 'cancelRun'),
  }),
  ofJob({
    name: 'a run that has got its signal',
    async arrange(stage) {
      const run = await park(stage)
      return signalRun(stage.platform.quietStore.db, 'job', run.id, 'go', '1').then(() => run)
    },
    operations: pick('lock', 'claim', 'signalElse'),
  }),
  ofJob({
    name: 'a leased run with another behind it',
    arrange: async (stage) => claim(stage, await send(stage, 'job', [keyed, keyed])),
    operations: pick(
      ...(['lockOther', 'start', 'extend', 'ack', 'ackAndClaim', 'retry', 'fail', 'giveBack'] as const),
      ...(['snooze', 'save', 'park', 'signal', 'cancelRun'] as const),
    ),
  }),
  ofJob({
    name: 'a run whose last lease has expired, with another behind it',
    async arrange(stage) {
      const run = await claim(stage, await send(stage, 'job', [{ ...keyed, maxAttempts: 1 }, keyed]), 1, 1)
      return stage.platform.advance(2).then(() => run)
    },
    operations: pick('lock', 'claim', 'sweep', 'extend', 'ack'),
  }),
  ofJob({
    name: 'a leased run that another has called',
    async arrange(stage) {
      const caller = await claim(stage, await send(stage, 'job', [{ data: 'calls' }]))
      const call = { job: 'child', message: validateMessage({ dataText: 'null', leaseMs }) }
      const saved = firstStep(caller, { name: 'child', kind: 'call', state: 'waiting', ...call })
      await saveSteps(stage.platform.quietStore.db, saved)
      return claim(stage, { ...caller, queue: 'child', other: caller })
    },
    operations: pick('lockOther', 'signalOther', 'ack', 'fail', 'cancelRun', 'cancelAll'),
  }),
  ...[1, 2].map((total) =>
    ofJob({
      name: `the first of ${total} children of a callMany`,
      async arrange(stage) {
        const caller = await claim(stage, await send(stage, 'job', [{ data: 'calls many' }]))
        const saved = firstStep(caller, {
          ...{ name: 'children', kind: 'callMany', state: 'waiting' },
          ...{ job: 'child', message: validateMessage({ dataText: 'null', leaseMs }) },
          fanOut: { concurrency: 1, allSettled: false, total },
          inputs: Array(total).fill('\u001F\u001Fnull').join('\u001D'),
        })
        await saveSteps(stage.platform.quietStore.db, saved)
        return claim(stage, { ...caller, queue: 'child', other: caller })
      },
      operations: total === 1 ? pick('lockOther', 'ack') : pick('ack', 'fail', 'cancelOther'),
    }),
  ),
  ofJob({
    name: 'a run that has the only place of its job',
    arrange: async (stage) => claim(stage, await send(stage, 'job', [{}, {}], { concurrency: 1 })),
    operations: pick('lockOther', 'ack', 'park', 'cancelRun', 'declare'),
  }),
  underSharedLimit('concurrency', pick('fail', 'cancelRun', 'declareShared')),
  underSharedLimit('keyConcurrency', pick('ack', 'lockOther', 'declareShared')),
  ofJob({
    name: 'a failed run',
    async arrange(stage) {
      const queue = stage.platform.quietStore.queue('job')
      await queue.purgeDeadLetters()
      const run = await claim(stage, await send(stage, 'job', [keyed]))
      return queue.fail([{ id: run.id, lease: run.lease, reason: 'no' }]).then(() => run)
    },
    operations: pick('redrive', 'claim', 'erase'),
  }),
  ofTarget({
    name: 'a ready message for a target with rate limits',
    arrange: (stage) => send(stage, 'mail', [keyed, keyed], { rateLimit: 20, keyRateLimit: 10 }),
    operations: pick('lock', 'claim', 'cancel', 'configure'),
  }),
  ofTarget({
    name: 'a ready message of a key without an order, for a target with start limits',
    arrange(stage) {
      const [rateLimit, keyRateLimit] = [50, 100].map((perMs) => ({ starts: 1, perMs }))
      return send(stage, 'mail', [keyed, keyed, keyed], { rateLimit, keyRateLimit, keyOrder: false })
    },
    operations: pick('lock', 'cancel', 'configure'),
  }),
  ofTarget({
    name: 'a message that has the only place of its target',
    arrange: async (stage) => claim(stage, await send(stage, 'mail', [{}], { concurrency: 1 })),
    operations: pick('send', 'ack', 'fail', 'giveBack', 'configure'),
  }),
  ofTarget({
    name: 'a message that has one of the two places of a busy key',
    async arrange(stage) {
      // the third one takes the other place, so the second is the next
      const first = await send(
        stage,
        'mail',
        [keyed, { ...keyed, priority: 1 }, keyed, { ...keyed, priority: 1 }],
        {
          keyConcurrency: 2,
        },
      )
      return claim(stage, first, 4)
    },
    operations: pick('ack', 'claim', 'lockOther', 'putOffOther', 'cancelOther'),
  }),
]
