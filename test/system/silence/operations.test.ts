import { readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { expect, it } from 'vitest'
import { operations } from './support/message-operations.ts'
import { messageScenes } from './support/message-scenes.ts'
import { webhookScene, webhookStates } from './support/webhook-scenes.ts'

/** What locks or writes messages, and needs no operation of its own. */
const excused: Record<string, string> = {
  send: 'send_messages in a transaction of its own',
  send_message: 'send_messages with checks',
  send_text: 'the body of send_message',
  send_to_topic: 'send_messages for each bound queue',
  publish_to_topic: 'send_to_topic in a transaction of its own',
  route_to_job: 'send_messages for events, which have pairs of their own',
  route_to_triggers: 'route_to_job for each job',
  route_chosen: 'cancel_for_events and start_chosen_runs for a page of events, which have pairs of their own',
  cancel_for_events: 'cancel_runs for the runs of earlier events',
  start_chosen_runs: 'send_chosen, and cancel_runs or bury_messages for rows that nobody else sees yet',
  send_chosen: 'send_messages with the options of a job',
  start_early: 'start_chosen_runs for each event, and cancel_runs without waiting',
  use_reserved_ids: 'only changes the ids of rows that nobody else sees yet',
  settle_early_runs:
    'apply_run_options for runs that nobody has locked, or what send_messages does with a dedupe key',
  apply_run_options: 'send_chosen or cancel_runs for a locked run',
  decide_run: 'apply_run_options for a run, under its lease',
  release_early_runs: 'cancel_runs for the early runs of a job that has lost its name',
  take_over_triggers: 'release_early_runs for the other names of a job',
  declare_triggers: 'release_early_runs, which cancels nothing there',
  find_work_for_drain: 'route_to_triggers in a drain',
  declare_job: 'declare_queue for a job',
  apply_declarations: 'declare_job for each job',
  declare_app: 'apply_declarations for a new deployment',
  wake_consumer:
    'send_messages, or it ends the delay of the one waiting message; either way it wakes the queue',
  declare_consumer: 'wake_consumer for a new deployment',
  note_deployment: 'wake_consumer for a displaced deployment that returns',
  route_to_consumer: 'wake_consumer for events',
  rebuild_consumer: 'wake_consumer for a rebuild',
  retry_consumer: 'ends the delay of the one waiting message, and wakes the queue',
  watch_consumer: 'wake_consumer for a move of the offset',
  note_batch: 'only changes the attempts of a message under its lease, and then retry_messages',
  retire_jobs: 'deletes all messages of a consumer that is gone, so none is left to wait for them',
  erase_tenant: 'erase_runs for a tenant',
  erase_copies: 'cancel_runs and forget_runs for the runs of erased events',
  sweep_erased: 'erase_copies for each stream',
  unblock_consumers: 'wake_consumer for an erased event',
  confirm_lease: 'marks a run that has steps, under its lease, as its first save_steps does',
  append_entries: 'marks a run that has output, and renews its lease, as save_steps does',
  'work/jobs/leave-to-newer.ts':
    'only changes the attempts of a message that its caller has leased, and then retries',
  'work/steps/at-most-once.ts': 'only changes the attempts of a run under its lease, and renews that',
  'work/steps/replay-mark.ts': 'sets a header under its lease, right before return_messages',
  'postgres/db/adopt-environment.ts': 'waits for all writes and blocks new ones, and then wakes everybody',
  cancel_overdue: 'cancel_runs for late runs, and says when to try again',
  end_stopping: 'release_keys for a cancelled run; what waits for that also has a delay of a second',
  check_deadline: 'cancel_runs for one late run',
  declare_deadlines: 'only changes deadlines, beside declare_queue, which wakes the queue',
  'work/node-ts-bus/failure.ts': 'fail_messages, after it has set a header',
  fail_with_causes: 'fail_messages, after it has locked the same rows',
  retry_from_step: 'redrive_dead_letters, after it has locked the same rows',
  hurry_runs: 'ends delays of rows that nobody has locked, and wakes the queue',
  hurry_calls: 'hurry_runs for the runs that a run has called',
}

/** The texts of a folder's files, without SQL comments. */
function read(folder: string, ending: string): [name: string, text: string][] {
  const url = new URL(`../../../${folder}/`, import.meta.url)
  return readdirSync(url, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => [
      ending === '.sql' ? basename(name, ending) : name,
      readFileSync(new URL(name, url), 'utf8').replaceAll(/-- .*/g, ''),
    ])
}

const functions = new Map(read('drizzle/functions', '.sql'))

/** These functions, and all that they call. */
function reachedFrom(names: readonly string[]): Set<string> {
  const reached = new Set(names)
  for (const name of reached)
    for (const [, called] of functions.get(name)?.matchAll(/"millrace"\."(\w+)"\(/g) ?? [])
      reached.add(called!)
  return reached
}

const inSql =
  /(UPDATE|DELETE FROM|INSERT INTO) "millrace"\."messages"|"millrace"\."messages"[^;]*FOR (NO KEY )?(UPDATE|SHARE)/
const inSource =
  /(update|delete from|insert into) \$\{[\w.]*messages\}|\$\{[\w.]*messages\}[^`]*for (update|share)|\.(update|delete|insert)\([\w.]*messages\)/

it('N6: everything that locks or writes messages is among the operations of the pairs, or has a reason', () => {
  const touching = [
    ...[...functions.keys()].filter((name) =>
      [...reachedFrom([name])].some((called) => inSql.test(functions.get(called) ?? '')),
    ),
    ...read('src', '.ts').flatMap(([name, text]) => (inSource.test(text) ? name : [])),
  ]
  const covers = Object.values(operations).flatMap((operation) => operation.covers)
  const covered = reachedFrom(covers)
  expect(touching.filter((name) => !covered.has(name)).toSorted()).toEqual(Object.keys(excused).toSorted())
  expect(touching).toEqual(expect.arrayContaining(covers))
})

it('N6: every operation is part of a scene', () => {
  const played = new Set(messageScenes.flatMap((scene) => scene.operations))
  expect(Object.values(operations).filter((operation) => !played.has(operation))).toEqual([])
})

// Only the hunt plays these scenes. Their file throws on import if it lacks a call.
it('N6: the calls that change a webhook are part of its scenes', () => {
  const names = webhookScene('acme', webhookStates).operations.map(({ name }) => name)
  expect(names).toEqual(expect.arrayContaining(['webhooks.seek', 'webhooks.stopResend', 'tenants.suspend']))
})
