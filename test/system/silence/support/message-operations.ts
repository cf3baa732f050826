// Everything that can lock or change a message. operations.test.ts fails if something is missing here.
import { ackAndLease, leaseMessages, startMessage } from '../../../../src/work/queues/claim-messages.ts'
import type { ClaimedMessage } from '../../../../src/work/queues/message.ts'
import type { QueueHandle } from '../../../../src/work/queues/queue-handle.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { snoozeMessages } from '../../../../src/work/queues/settle-messages.ts'
import { sweepQueues } from '../../../../src/work/queues/sweep-queues.ts'
import { cancelAllRuns, cancelRun, signalRun } from '../../../../src/work/steps/control-runs.ts'
import { readResults } from '../../../../src/work/steps/read-results.ts'
import { saveSteps, type SaveRequest, type StepWrite } from '../../../../src/work/steps/save-steps.ts'
import type { OpenTransaction } from './contended-database.ts'
import type { Operation } from './pairs.ts'

/** A message or a run. Its lease is only valid if the scene has claimed it. */
export interface Subject extends Pick<ClaimedMessage, 'id' | 'lease' | 'key'> {
  queue: string
  /** A message that depends on it, such as the next one of its key, or its caller. Default: none. */
  other?: { queue: string; id: number }
}

export interface MessageOperation extends Operation<Subject> {
  /** The SQL functions that it calls, and the files of `src` whose statements it sends. */
  covers: string[]
}

type Act = (subject: Subject, open: OpenTransaction, queue: QueueHandle<unknown>) => Promise<unknown>

/** No lease or delay in a pair is longer. */
export const leaseMs = 10_000
export const tenant = 'acme'
export const dedupeKey = 'same'

/** An operation that tells whom it has to tell, if anybody. */
function operation(name: string, covers: string[], act: Act): MessageOperation {
  return { name, covers, run: (subject, open, { store }) => act(subject, open, store.queue(subject.queue)) }
}

/** An operation after which its caller starts a drain, or is one and looks for work. */
function followed(name: string, covers: string[], act: Act): MessageOperation {
  return {
    ...{ name, covers },
    run(subject, open, stage) {
      open.onCommit(stage.store.deliver)
      return act(subject, open, stage.store.queue(subject.queue))
    },
  }
}

/** The request that saves a run's first step. A run that waits for the step is parked. */
export function firstStep(
  { id, lease }: Pick<Subject, 'id' | 'lease'>,
  step: Omit<StepWrite, 'seen' | 'attempts'>,
): SaveRequest[] {
  const waits = step.state === 'waiting'
  const run = { id, lease, leaseMs, known: 0, ageMs: 0, advances: true, waits, loads: waits }
  return [
    { run: { ...run, park: waits ? [step.name] : undefined }, steps: [{ ...step, seen: 0, attempts: 1 }] },
  ]
}

/** Gives each option of the jobs' shared limits another value, as a deploy does before it calls `declare_limits`. */
export const changeSharedLimits = `
  update millrace.jobs set declaration = jsonb_set(declaration, '{sharedLimits,0,limits}', (
      select jsonb_object_agg(o, $1::integer) from jsonb_object_keys(declaration #> '{sharedLimits,0,limits}') o))
    where declaration ? 'sharedLimits'`

const lockRow = 'select from millrace.messages where id = $1 for update'

export const operations = {
  lock: operation('lock', [], ({ id }, { sql }) => sql(lockRow, [id])),
  lockOther: operation('lock the other', [], ({ other }, { sql }) => sql(lockRow, [other!.id])),
  claim: operation('claim and crash', ['claim_messages'], ({ queue }, { db }) =>
    leaseMessages(db, queue, { limit: 1, canStart: false }),
  ),
  sweep: followed('sweep', ['sweep_queues', 'sweep_queue'], (_, { db }) => sweepQueues(db)),
  send: operation('send another', ['send_one'], ({ key }, { tx }, queue) =>
    queue.send({ data: 0, key, leaseMs }, { tx }),
  ),
  replace: operation('replace', ['send_one'], ({ key }, { tx }, queue) =>
    queue.send(
      { data: 0, key, leaseMs, headers: { [tenantHeader]: tenant }, dedupeKey, dedupeMode: 'replace' },
      { tx },
    ),
  ),
  putOff: operation('put off', ['work/queues/update-message.ts'], ({ id }, { tx }, queue) =>
    queue.update(id, { delayMs: leaseMs }, { tx }),
  ),
  putOffOther: operation('put off the other', ['work/queues/update-message.ts'], ({ other }, { tx }, queue) =>
    queue.update(other!.id, { delayMs: leaseMs }, { tx }),
  ),
  cancel: operation('cancel', ['cancel_messages'], ({ id }, { tx }, queue) => queue.cancel([id], { tx })),
  cancelOther: operation('cancel the other', ['cancel_messages'], ({ other }, { tx }, queue) =>
    queue.cancel([other!.id], { tx }),
  ),
  configure: operation(
    'change the limits',
    ['work/queues/configure-queue.ts', 'apply_rates', 'apply_key_rules'],
    (_, { tx }, queue) => queue.configure({ concurrency: 2, keyRateLimit: 100 }, { tx }),
  ),
  declare: followed('declare other limits', ['declare_queue'], ({ queue }, { sql }) =>
    sql(
      `select millrace.declare_queue(id, '{"concurrency": 3}', '{}') from millrace.queues where name = $1`,
      [queue],
    ),
  ),
  declareShared: followed('raise the shared limits', ['declare_limits'], async (_, { sql }) => {
    await sql('select millrace.lock_limits(null, true)')
    await sql(changeSharedLimits, [3])
    await sql('select millrace.declare_limits()')
  }),
  erase: followed('erase the tenant', ['erase_runs'], (_, { sql }) =>
    sql('select millrace.erase_runs($1, 10)', [tenant]),
  ),
  redrive: operation('redrive', ['redrive_dead_letters'], (_, { tx }, queue) => queue.redrive({ tx })),
  start: operation('start', ['start_message'], (held, { db }) => startMessage(db, held)),
  extend: operation('extend', ['extend_messages'], ({ id, lease }, { tx }, queue) =>
    queue.extend([{ id, lease }], { tx }),
  ),
  ack: operation('ack', ['ack_messages'], ({ id, lease }, { tx }, queue) =>
    queue.ack([{ id, lease }], { tx }),
  ),
  ackAndClaim: followed('ack, claim and crash', ['ack_and_claim'], (held, { db }) =>
    ackAndLease(db, held.queue, [{ ...held, leaseMs } as Subject & ClaimedMessage], {
      limit: 1,
      canStart: false,
    }),
  ),
  retry: operation('retry', ['retry_messages'], ({ id, lease }, { tx }, queue) =>
    queue.retry([{ id, lease, delayMs: 500 }], { tx }),
  ),
  snooze: followed('snooze', ['snooze_messages'], ({ queue, id, lease }, { db, tx }) =>
    snoozeMessages(db, queue, [{ id, lease, delayMs: 500 }], { tx }),
  ),
  fail: operation('fail', ['fail_messages'], ({ id, lease }, { tx }, queue) =>
    queue.fail([{ id, lease, reason: 'no' }], { tx }),
  ),
  giveBack: operation('give back', ['return_messages'], ({ id, lease }, { tx }, queue) =>
    queue.giveBack([{ id, lease }], { tx }),
  ),
  save: operation('save a step', ['save_steps'], (held, { db }) =>
    saveSteps(db, firstStep(held, { name: 'work', kind: 'run', state: 'succeeded', result: '1' })),
  ),
  park: followed('park', ['save_steps'], (held, { db }) =>
    saveSteps(db, firstStep(held, { name: 'rest', kind: 'sleep', state: 'waiting', waitMs: 500 })),
  ),
  signal: followed('signal', ['signal_run'], ({ queue, id }, { db, tx }) =>
    signalRun(db, queue, id, 'go', '1', { tx }),
  ),
  signalElse: followed('signal something else', ['signal_run'], ({ queue, id }, { db, tx }) =>
    signalRun(db, queue, id, 'else', '1', { tx }),
  ),
  signalOther: followed('signal the other', ['signal_run'], ({ other }, { db, tx }) =>
    signalRun(db, other!.queue, other!.id, 'else', '1', { tx }),
  ),
  awaitResult: operation('await the result', ['mark_awaited'], ({ queue, id }, { db }) =>
    readResults(db, [{ job: queue, id, dedupeKey: null, tenant: null, wantsWake: true }]),
  ),
  cancelRun: followed('cancel the run', ['cancel_runs'], ({ queue, id }, { db, tx }) =>
    cancelRun(db, queue, id, { tx }),
  ),
  cancelAll: followed(
    'cancel its tenant, with the called runs',
    ['cancel_runs'],
    ({ queue, other }, { db, tx }) => cancelAllRuns(db, other?.queue ?? queue, { tenant }, { tx }),
  ),
} satisfies Record<string, MessageOperation>
