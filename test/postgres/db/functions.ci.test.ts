import { sql } from 'drizzle-orm'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { delayedDrops } from '../../../scripts/delayed-drops.mjs'
import { readFunctions } from '../../../scripts/sql-sources.mjs'
import { checkJob } from '../../../src/work/jobs/declarations.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { changedRoutines, routinesOf } from '../../../src/postgres/db/migrate/changed-routines.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { validateMessage } from '../../../src/work/queues/validate-message.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase, openMigratedSession } from '../../support/migrated.ts'
import { createRuntimeRole, type RuntimeRole } from '../../support/runtime-role.ts'
import { trapsFor } from './support/traps.ts'

const files = await readMigrationFiles()
const sources = Array.from(
  readFunctions(fileURLToPath(new URL('../../../drizzle', import.meta.url))),
  ([name, { text }]) => ({ name, text }),
)

describe.each(['millrace', 'events_of_mine'])('the functions in schema %s', (schema) => {
  let database: TestDatabase
  let db: Db

  beforeAll(async () => {
    database = await (schema === 'millrace' ? createMigratedDatabase() : createTestDatabase())
    db = createNodePostgresDb({ url: database.url, schema })
    await migrate(db, { files })
  })
  afterAll(async () => {
    await db.close()
    await database.drop()
  })

  it('are all as the sources say', async () => {
    const drops = [...delayedDrops(files.map((file) => file.sql)).keys()].join('\n')
    const left = routinesOf([...files, { name: 'next release', sql: drops }])
    const names = Array.from(left.keys(), (name) => name.split(' ')[1])
    expect(names.toSorted()).toEqual(sources.map(({ name }) => name).toSorted())
    expect(await changedRoutines(db, files)).toEqual([])
  })

  it.each([
    [
      'function wake_stream',
      `create or replace function wake_stream(p_stream_id int) returns void language plpgsql as 'begin end'`,
    ],
    [
      'function stream_lock_key',
      'create or replace function stream_lock_key(p_stream_id int) returns int immutable parallel safe return 1',
    ],
    ['function wake_queue', 'create function wake_queue(p_queue_id bigint) returns void return null'],
    ['function read_events', 'alter function read_events set enable_seqscan = on'],
    ['procedure publish', 'alter procedure publish set search_path = public'],
    ['function trim_stream', 'alter function trim_stream security invoker'],
  ])('are named when they differ: %s', async (name, change) => {
    await db
      .transaction(async (tx) => {
        await runQuery(tx, sql.raw(`set local search_path = ${schema}`))
        await tx.drizzle.execute(change)
        expect(await changedRoutines(tx, files)).toEqual([name])
        throw new Error('undone')
      })
      .catch((error: Error) => expect(error.message).toBe('undone'))
  })
})

/** Why some functions do not fix their search path. What their bodies name is qualified, or was bound when they were made. */
const withoutSearchPath: Record<string, string> = {
  announce_wake: 'runs for every publish and send, and nearly always finds that there is nothing to do',
  backlog_line: 'is inlined',
  first_event: 'is inlined',
  can_decrypt: 'is inlined',
  has_expired: 'is inlined',
  is_active: 'is inlined',
  is_due: 'is inlined',
  is_stopped: 'is inlined',
  lacks_key: 'is inlined',
  takes_events: 'is inlined',
  work_after: 'is inlined',
  format_key: 'is inlined',
  receipt_bins: 'is inlined',
  has_started: 'is inlined',
  is_label: 'is inlined',
  key_places: 'is inlined',
  publish: 'commits, which Postgres forbids where there are settings',
  publish_each: 'commits',
  publish_to_topic: 'commits',
  receive: 'commits',
  relay_wakes: 'commits, and sets the search path in each transaction',
  send: 'commits',
  key_lock: 'is inlined into queries that call it for each row',
  run_headers: 'is inlined',
  run_lock: 'is inlined',
  worker_lock: 'is inlined',
  relay_offer_ms: 'is inlined, only into functions that fix theirs',
  server_run: 'is inlined',
  wake_after_write: 'is inlined',
  stream_lock_key: 'is inlined',
  most_bytes: 'is inlined',
  head_of_key: 'is inlined',
  line_of: 'is inlined',
  ready_of_tenant: 'is inlined',
  data_of: 'is inlined',
  shared_bytes: 'is inlined',
  stored_dedupe_key: 'is inlined',
  tenant_publish_key: 'is inlined',
  last_step: 'is inlined',
  leased_of_key: 'is inlined',
  tenant_secret: 'is inlined',
  last_offset: 'is one expression, run for every publish and read: a setting takes as long as the rest',
  wake_queue: 'is one call, run for every send',
  wake_stream: 'is one call, run for every publish',
}

describe('a role whose search path begins with a schema of somebody else', () => {
  let role: RuntimeRole
  let owner: pg.Client
  let client: pg.Client

  beforeAll(async () => {
    role = await createRuntimeRole()
    owner = new pg.Client(role.ownerUrl)
    client = new pg.Client(role.url)
    await Promise.all([owner.connect(), client.connect()])
    await owner.query(trapsFor(sources.map(({ text }) => text).join('\n'), role.role))
    await client.query('set search_path = evil, pg_catalog')
  })
  afterAll(async () => {
    await Promise.all([owner.end(), client.end()])
    await role.drop()
  })

  it.each([
    'select clock_timestamp()',
    `select btrim('a'::text, 'b'::text)`,
    `select unnest('{a}'::text[])`,
    `select 'a'::text = 1`,
    'select 1 = 1',
  ])('runs into the traps with %s', async (statement) => {
    await expect(client.query(statement)).rejects.toThrow(/^trap: /)
  })

  it('runs into none of them, whichever function or procedure it calls', async () => {
    const called = new Set<string>()
    const run = async <Row extends object>(text: string, name: string, values: unknown[]): Promise<Row[]> => {
      called.add(name)
      const parameters = values.map((_, index) => `$${index + 1}`).join(', ')
      return (await client.query<Row>(`${text} millrace.${name}(${parameters})`, values)).rows
    }
    const call = <Row extends object>(name: string, ...values: unknown[]) =>
      run<Row>('select * from', name, values)

    const event = [['a'], ['k'], ['1'], [null]]
    await call('append', 's', ...event, 'key', 'hash')
    await call('append', 's', ...event, 'key', 'hash')
    await run('call', 'publish', ['s', ...event, null, null])
    await run('call', 'publish_each', ['s', ...event, null, null, [1], ['key'], ['hash']])
    await call('append_each', 's', ...event, null, null, [1], ['key'], ['hash'])
    await call('last_offset')
    await call('highest_offset')
    await call('server_history')
    await call('continue_offsets', true)
    await call('continue_sequences', true)
    await call('sequence_states', true)
    await call('highest_number', 'lock_fence')
    await call('mark_sequences')
    called.add('guard_sequences').add('renew_ancestry')
    await call('horizon', 1)
    await call('stream_lock_key', 1)
    expect(await call('read_events', 's', 0, 10, ['a'], ['a%'], 1_000_000, 1000)).toHaveLength(3)
    expect(await call('read_events', 's', -1000, 10, null, null, 1_000_000, 1000)).toHaveLength(3)
    await call('read_tenant_events', 's', 0, 10, ['a'], ['a%'], 1_000_000, 1000, 'x')
    await call('read_tails', '[{"tail":0,"stream":"s","after":0,"tenants":["x"],"whole":true}]', 1_000_000)
    await call('offset_at', 1, '2000-01-01')
    await call('trim_stream', 's', 1, 10)
    await call('expire_events', 's', 0, 1, 10)
    await call('note_holds', 1, [1], ['x'], 1)
    await call('delete_events', 1, [], [])
    await call('advance_start', 1)
    await call('owed_events', 1, [1], ['x'], false)
    called.add('release_holds').add('release_hold').add('end_hold')
    await call('events_between', 1, 'x', 0, 1, 1)
    await call('hold_ends_at', 1, 'epoch', null)
    await call('held_dead_letters', 'none', 0, 1, null)
    await call('may_alert')
    await call('remember_for_consumer', 1, 'none', '{}')
    await expect(call('begin_batch', 'none', '{}', 0, null)).rejects.toMatchObject({ code: 'MR023' })
    called.add('refuse_commit')
    await call('idle_readers', null, 10, true)
    await call('report_readers')
    await call('note_failed_events', [1], [1], ['x'])
    await call('continue_scans', 10)
    for (const name of ['tidy_deliveries', 'forget_readers']) await call(name, null, 10)
    await call('forget_failed_events', 10)
    for (const rows of ['attempts', 'deliveries', 'notices', 'requests'])
      await call('trace_old_failures', `old ${rows}`, null, 10)
    await call('reader_alert', 1, 'job', 'x', 'missed', 'epoch', 1)
    await call('append_alerts', [], [])
    for (const kind of ['webhook', 'consumer', 'job']) {
      for (const name of ['find_reader', 'hold_of', 'hold_kind']) await call(name, 1, kind, '', 'x')
      for (const name of ['unread_events', 'unread_now']) await call(name, 1, kind, '', 'x', 1)
    }
    called.add('keep_event_data')
    await call('wake_stream', 1)
    await call('announce_wake', 'stream', 's')
    for (const kind of ['stream', 'queue', 'topic']) await call('announce_wake_now', kind, 's', '1')
    await call('wake_webhook', 'w')
    await call('settle_webhook', 'w')
    await call('wake_forwarders')
    await call('ensure_tenant', 'x')
    await call('suspend_tenant', 'x', true, null)
    await call('suspend_tenant', 'x', false, '{}')
    await call('audit_webhooks', 'webhook.updated', '{}', ['url'], ['w'], [1], [null], 'https://a.example/')
    await call('audit_disabled', ['w'])
    await call('save_last_test', 'w', 1, '{}')
    await call('url_hash', 'https://a.example/', null)
    await call('webhook_history', 'x')
    await call('webhook_quota', 1, 'x', 500, true)
    await call('unmatched_type', 1, 'x', ['a*'], ['b'], null, false)
    await call('last_event_at', 'x')
    await call('tenant_secret', '00000000-0000-4000-8000-000000000000', 'x')

    await call('database_identity')
    await call('server_history')
    await call('highest_offset')
    await call('continue_offsets', false)
    await call('belongs_to_environment', null, null, null)
    const retries = [[5], [30_000], [1], [1], [1]]
    const message = (dedupeKey: string) => [
      ['1'],
      ['a'],
      ['k'],
      null,
      null,
      null,
      null,
      ...retries,
      [dedupeKey],
      [1],
      ['replace'],
    ]
    const [queue] = await call<{ ensure_queue: number }>('ensure_queue', 'q')
    const id = queue?.ensure_queue
    await client.query(`insert into millrace.topic_bindings (topic, queue_id) values ('t', $1)`, [id])
    await call('send_messages', 'q', ...message('a'))
    await run('call', 'send', ['q', ...message('b')])
    await call('send_to_topic', 't', ...message('c'))
    await run('call', 'publish_to_topic', ['t', ...message('d')])
    await call('first_of_dedupe_keys', ['a'], [1], ['replace'])
    await call('take_dedupe_keys', id, [1], ['nobody has it'], [1], ['replace'])
    await call('wake_queue', id)
    await call('wake_queues', [id])
    await call('key_lock', id, 'k')
    await call('most_bytes', '1', '{}')
    await call('fit_messages', [1, 2], 1)
    for (const [settle, ...more] of [
      ['extend_messages', null],
      ['return_messages'],
      ['snooze_messages', [0]],
      ['retry_messages', [0], ['e']],
      ['fail_messages', ['e']],
      ['bury_messages', ['e']],
      ['ack_messages'],
    ] as const) {
      const [claimed] = await call<{ o_id: string; o_lease: string }>(
        'claim_messages',
        'q',
        1,
        null,
        1000,
        null,
        0,
        null,
        null,
        'worker',
      )
      const of = settle === 'bury_messages' ? id : 'q'
      expect(await call(settle, of, [claimed?.o_id], [claimed?.o_lease], ...more)).toHaveLength(1)
      await call('release_keys', id, ['k'])
    }
    await call('redrive_dead_letters', 'q', null, 10)
    await owner.query(
      `update millrace.queues set concurrency = 1, rate_limit = 1, key_rate_limit = 1 where id = $1`,
      [id],
    )
    await call('limit_claim', id, 1, 0, null)
    await call('claim_messages', 'q', 1, null, null, null, 0, null, true, null)
    await call('ack_and_claim', 'q', 1, null, null, null, 0, null, true, null, [], [], ['k'])
    await call('start_message', 1, null)
    await call('next_starts', null, 'now', 1, 0, 1)
    await call('pace_keys', id, [], '1 s')
    await call('lock_keys', id, ['k'])
    await call('cancel_messages', 'q', [1])
    await call('admit_in_key_order', id, [])
    await call('admit_beside_others', id, [], 2)
    await call('unblock_heads', id, ['k'])
    for (const name of ['head_of_key', 'leased_of_key']) await call(name, id, 'k')
    for (const name of ['move_front', 'find_front', 'find_heads', 'next_due_at']) await call(name, id)
    for (const name of ['has_old_snapshot', 'entries_read', 'free_connections']) await call(name)
    await call('ready_messages', id, null, 1)
    await call('lock_next', id, ['a'], [], 1, false)
    for (const name of ['ready_in_turns', 'release_delayed']) await call(name, id, 1)
    await call('next_tenants', id, 0, 1)
    await call('ready_of_tenant', id, 0, 'x', 0, 1)
    await call('data_of', 1, '"Stored with its event: 1 bytes"')
    await call('shared_bytes', '1')
    await call('event_data', 1)
    await call('pass_turn', id, [1])
    await call('events_ahead', 1, 0, 0, 10)
    await call('block_keys', id, [], [], null)
    await call('take_blocked', id, ['k'], [1], null)
    await call('unblock_urgent', id, [1])
    await call('free_places', id, 1)
    await call('drop_replaced', 'q', id, [1])
    // the triggers: a returned message has fired the first, and this fires the second
    await client.query('update millrace.queues set key_rate_limit = 2')
    called.add('stamp_message').add('keep_pause').add('apply_rates')
    await client.query('update millrace.queues set key_order = false, start_limit = 1, start_period_ms = 1')
    called.add('apply_key_rules')
    await call('room_for_starts', 0, 1, 1, 'now', 1)
    for (const name of ['last_start', 'forget_starts']) await call(name, 1)
    for (const name of ['held_until', 'unblock_started']) await call(name, id, ['k'])
    await call('fit_starts', [1], 1)
    await call('started_messages', id, ['a'], [], 1)
    for (const name of ['limit_key', 'line_of']) await call(name, -1, '')
    await call('replace_front', -1, 'now')
    await call('move_limits', id)
    await call('move_deadlines', 'now')
    for (const name of ['awaited_calls', 'call_chain', 'cancel_circular_calls']) await call(name, 0)
    for (const name of ['blockers_of', 'cancel_deadlocked_calls', 'circular_reason']) await call(name, 0)
    await call('will_call_keys', [0])
    await call('runs_behind', 0, id, 'k', 1)
    await call('hold_starts', id, [1], 'now')
    await call('count_starts', id, [1], 'now', true, true)
    await call('key_places', 2, false)
    await call('has_started', 0, null, null, '{}')
    await call('replace_messages', 'q', id, 'now', [1], ['k'], [-1], ['debounce'], [0])
    await call('free_dedupe_keys', [1], false)
    for (const name of ['last_step', 'end_waits', 'lock_run']) await call(name, 0)
    for (const name of ['answer_callers', 'mark_awaited', 'reopen_runs', 'remove_runs']) await call(name, [0])
    await call('declare_deadlines', id, '{"startWithinMs":1}')
    await call('declare_deadlines', id, '{}')
    for (const name of ['cancel_overdue', 'next_deadline']) await call(name)
    for (const name of ['check_deadline', 'may_block']) await call(name, 0)
    for (const name of ['called_runs', 'run_tree', 'cancel_late']) await call(name, [0], true)
    for (const name of ['try_locks', 'try_lock_keys']) await call(name, [0], 0)
    await call('put_off_uncancelled', id, [0])
    await call('drop_late', id, [0], true)
    await call('late_reason')
    await call('open_failure', 0)
    await call('bury_late', [0])
    await call('send_failure_hooks', 'q', [0])
    await call('failed_choices', 'q', '[]')
    await call('cancel_replaced', 'q', [0], true)
    await call('with_time_left', null, '2000-01-01')
    await call('callers_of', [0])
    await call('try_lock_runs', [0], true, 0)
    await call('try_cancel', [0], null, true, true, 0)
    await call('cancel_runs', [0], null, true)
    await call('note_stopping', [0])
    await call('wait_for_stopping', id, [1], 1)
    await call('release_held', id, 'k', 0)
    await call('end_stopping', 'q', 'k', 0, null)
    await call('end_lost_transactions', id)
    await call('end_cancelled', [0], [0], null, [id], ['k'])
    await call('answer_step', 0, 'a', 'signal', '1', null)
    await call('signal_run', 0, 'a', '1')
    await call('save_steps', '[{"id":0}]', '[]', [], false)
    await call('append_entries', '[{"id":0}]', '[]', [], '{}')
    await call('pack_output', 0, 0, 16, false, null)
    await call('unpack_entry', 1, 'pack', null, '[[["chunk",null]],0,1,"a"]')
    await call('describe_output', 0)
    await call('read_output', 0, 0, 1)
    await call('commit_step', 0, '{"name":"t","kind":"transaction","attempts":1,"tookMs":0}', '1')
    await call('confirm_lease', 0, null)
    await call('await_commits', 0, '{"millrace-steps":"1"}')
    await call('run_lock', 0)
    await call('start_call', 0, 'a', 'q', JSON.stringify(validateMessage({ dataText: '1' })))
    const template = JSON.stringify(validateMessage({ dataText: 'null' }))
    const fanOut = '{"concurrency":1,"total":1,"allSettled":false}'
    await owner.query(`insert into millrace.steps (run_id, name, kind, state, attempts, bytes, started_at)
      values (0, 'all', 'callMany', 'waiting', 0, 0, now())`)
    await call('start_fan_out', 0, 'all', 'q', template, fanOut, '\u001F\u001F1')
    await call('start_children', 1, 'q', template, [0])
    await call('advance_fan_out', 1, 0, 0, 0, 0)
    await call('fan_out_outcome', 0)
    await call('resume_fan_out', 0, 'all')
    for (const name of ['failed_callers', 'failed_by_calls', 'lock_callers', 'resume_callers'])
      await call(name, [0])
    for (const name of ['caller_of', 'closed_by', 'replayed_cause', 'callers_after_retry'])
      await call(name, 0)
    await call('check_caller', 0, null)
    await call('close_runs', [0], 'caller')
    await call('keep_closed', [0])
    await call('hold_dedupe_key', 0, id, 'held')
    await call('steps_from', 0, 'all')
    await call('retry_from_step', 'job', 0, 'all')
    await call('take_back_reached', [0])
    await call('forget_step', 0, 'all', 'callMany')
    await call('withdraw_output', 0, ['all'], 1)
    await call('selected_runs', id, null, 'x')
    await call('bury_runs', id, [0], null, null)
    await call('finish_runs', [0], 'failed', ['{}'])
    await call('fail_with_causes', 'q', [0], null, ['e'], ['{}'], ['["a"]'])
    await call('pass_run_causes', [0], ['{}'])
    await call('hurry_runs', 'job', [0])
    await call('hurry_calls', 0)
    await call('is_abandoned', 0)
    await call('pass_child_causes', [0], ['{}'])
    for (const name of ['try_lock_children', 'try_lock_fan_outs']) await call(name, [0], 0)
    for (const name of ['note_children', 'remove_fan_outs']) await call(name, [0])
    await call('park_run', 0, ['a'])
    await call('locate_run', 'q', null, 'a', null)
    await call('latest_run', id, 'a', 'x')
    await call('has_several_tenants', 'q', 'a')
    await call('assign_shared_keys', id, ['a'], ['x'])
    for (const name of ['stored_dedupe_key', 'tenant_publish_key']) await call(name, 'a', 'x')
    await call('unrouted_through', 'q', 'a', null)
    await call('ack_runs', 'q', [0], null, null, null, false)
    await call('hook_headers', '{}', 0, 'k', null)
    await call('send_end_hooks', [0], ['{}'])
    await call('note_crashes', id, [0])
    await call('note_failures', [0])
    await call('report_failures', 0)
    await call('is_from_alert', '{}')
    for (const name of ['publish_alerts', 'next_alert_at']) await call(name, true)
    for (const name of ['has_alert_listener', 'failure_alerts', 'stall_alerts', 'report_stalls'])
      await call(name)
    await call('expired_runs', id, null, 1)
    for (const name of ['add_to_totals', 'due_runs']) await call(name, id, 1)
    for (const name of ['measure_jobs', 'run_buckets']) await call(name)
    await call('note_endings', [0])
    await call('counted_runs', id, [0], 1)
    await call('erase_runs', 'x', 1)
    await call('release_due', id, 10)
    await call('sweep_queues', 10, null)
    await call('sweep_queue', 1, 10)
    await call('note_refusal', 'all', '', '23514', null, null)
    await call('has_refusals')
    await call('set_aside_until', ['sweep'], null)
    await call('passes_alone', 'sweep', '1', 'select 1', null)
    await call('may_lease', 'w')

    const [token] = ['00000000-0000-4000-8000-000000000000']
    await client.query(
      `insert into millrace.webhooks (id, stream_id, url, ordering, format, signature, state, max_attempts, timeout_ms,
        "offset", lease_token) values ('w', 1, 'u', 'key', 'standard', 'v1', 'active', 5, 1000, 0, $1)`,
      [token],
    )
    const rows = JSON.stringify([{ id: 'w', offset: 2, unit: 'k', state: 'dead', attempts: 1, delay: 0 }])
    const promote = JSON.stringify([{ id: 'w', unit: 'k' }])
    const log = JSON.stringify([{ id: 'w', offset: 2, attempt: 1, durationMs: 1, outcome: 'failed' }])
    await call('hold_webhooks', ['w'], [token])
    await call('describe_webhooks', ['w'], null, null)
    await call('describe_few_webhooks', ['w'], null, null)
    await call('route_to_webhooks', [1], [null], [10], 1, token, [''])
    await call('format_key', 1, 'legacy')
    await call('known_formats', ['format s legacy'])
    await call('next_retry_at', [''], 'epoch')
    await call('format_work', '')
    await call('who_sends', '{""}')
    await call('formats_in_use')
    await call('format_webhooks', 1, 'legacy', 1)
    await call('lease_webhooks', ['(0,1)'], token, '2000-01-01')
    await call('claim_webhooks_for_news', 1, 0, token, 1000, true, 1, 64, null, ['k'], [], 16, 1, '{}')
    await call('claim_horizon', 1)
    await call('ended_leases')
    await call('release_webhooks', ['w'], [token], [0], [0])
    await call(
      'claim_webhooks_and_events',
      true,
      [1],
      [0],
      ['w'],
      token,
      1000,
      false,
      1,
      1,
      null,
      ['k'],
      [],
      1,
      1,
      '{}',
    )
    called.add('choose_webhooks')
    await call('survey_streams', [1], true, [1], [0], token, [''], 10)
    await call('abandoned_webhooks', [token])
    await call('trail_positions', [1], [0], [1], [1], [1], true, 10, '1 hour')
    await call('tenant_pages', [1], ['x'], [0], [10], null, 1000)
    await call('events_after', 1, 'x', 0)
    await call('refresh_backlog', null, '1 hour', '{}')
    await call('claim_backlog', crypto.randomUUID(), 1000, 0, 1000, ['k'], [''], '{}')
    await call('backlog_line', '', null)
    await call('first_event', 1, 'x', 0)
    await call('unrouted_streams', '1 hour')
    await call('advance_backlog', 1, 1000)
    await call('check_backlog', [1], '0')
    await call('add_to_backlog', ['w'], [''])
    await call('waiting_webhooks', [''], ['k'], true, 1, 3, null, null, '{}')
    await call('move_in_backlog', ['w'])
    await call('first_pages', ['w'], 10, 1000, '{}')
    await call('waiting_queues', 1, false)
    const job = checkJob({ name: 'job', cron: '@daily', concurrency: 1, on: [{ stream: 's' }] })
    const app = { app: '', hash: 'h', version: '', since: 'epoch', cronTimes: { job: '2100-01-01' } }
    const declarations = { jobs: [job], streams: [{ name: 's', formats: [{ name: 'legacy' }] }] }
    await call('declare_app', { ...app, url: 'https://app.example', declarations })
    await call('wake_for_formats', [])
    await call('route_to_triggers')
    await call('offer_events', {})
    await call('route_chosen', 'job', '', '[]')
    await call('decide_run', 1, token, null)
    await call('offer_waiting', 'job', '', 0, 1)
    await call('start_early', 'job', '', '[]')
    await call('keep_later_sends', id, ['k'], [1])
    await call('use_reserved_ids', id, '{}', [1], [1], true)
    await call('forget_reserved_ids', 1, id)
    await call('is_early', 1, 1)
    await call('is_own_row', '1')
    await call('note_deployment', 'h')
    for (const name of ['drain:h', 'app:host:0'])
      await call('note_worker', { name, version: '1', jobs: ['j'], runsForMs: 1, pollsForMs: 1 }, null)
    await call('present_workers')
    await call('worker_lock', 'drain')
    await call('declared_jobs', declarations)
    await call('find_jobs', { ...app, timeouts: {} }, 1)
    await call('retire_jobs', 1)
    await call('retire_streams')
    await call('stuck_work', 10)
    await call('endless_wait', id)
    await call('waits_of_queue', 1, true, 10)
    await call('waits_of_stream', 1, 10)
    await call('hold_schedules', 'x', true)
    await call('scheduled_options', 'x', id, ['{}'])
    for (const inner of [
      ...['apply_declarations', 'declare_job', 'declare_queue', 'declare_stream', 'declared_value'],
      ...['declare_formats', 'declared_formats', 'apps_to_wake'],
      ...[
        'route_to_job',
        'trigger_start',
        'waiting_queues',
        'waiting_offsets',
        'settle_early_runs',
        'reserve_run_ids',
        'apply_run_options',
      ],
      ...['renamed_jobs', 'all_job_names', 'current_jobs'],
      ...['take_over_triggers', 'take_over_cron', 'replaced_queues', 'release_early_runs'],
      ...['before_deploy', 'deploy_effects', 'declare_retention', 'default_retention', 'retention_of'],
      ...[
        'declare_triggers',
        'run_headers',
        'passed_headers',
        'note_run_events',
        'unrouted_jobs',
        'page_to_offer',
        'wanted_offsets',
      ],
      ...[
        'skip_unwanted_events',
        'next_event',
        'advance_trigger',
        'cancel_for_events',
        'start_chosen_runs',
        'send_chosen',
      ],
    ])
      called.add(inner)
    await call('find_work_for_drain', JSON.stringify({ maxDrains: 1, limit: 0, readyCount: 1 }))
    await call('stalled_webhooks', 'infinity', 1)
    await call('overdue_webhooks', 'infinity', 1)
    await call('overdue_retries', 'infinity', 1)
    await call('stalled_among', '{}', 'infinity')
    await call('webhooks_behind', null, 1)
    await call('unrouted_events', 'infinity', 1)
    await call('webhooks_of_tenants', '{acme}')
    await call('stalled_queues', 'infinity', 10)
    await call('stalled_queues_and_events', 'infinity', 10, false)
    await call('with_answer', '{"answer_attempt_id":1}')
    await call('review_leases', [token], ['w'])
    await call('grant_grace', [token])
    await call('end_leases', [token], [1])
    await call('write_troubled_deliveries', ['w'], rows, promote, log, null)
    for (const units of [null, ['k']])
      await call('read_waiting_deliveries', ['w'], units, [0], 10, 10, 1000, null)
    for (const skips of [false, true]) await call('seek_deliveries', 'none', 0, skips)
    await call('units_to_promote', ['w'], { w: ['troubled'] }, [-1], rows, promote)
    await call('disable_after_lead')
    await call('report_failing', ['w'], '[]')
    await call(
      'plan_tries',
      ['w'],
      ['w'],
      [false],
      { w: ['saturated', 'recovered'] },
      rows,
      '[{"id":"w","pauseMs":0,"rate":1}]',
    )
    await call('lend_try', 'w', 0, '2000-01-01', '2001-01-01')
    await call('lend_to_next_retry', 'w', '2000-01-01')
    await call('lend_from_unread', 'w')
    await call('recover_deliveries', 'w', 10, 0, null, null)
    await call('recover_delivery', 'w', 0, 'k', 0)
    await call('follow_recoveries', ['w'], ['w'], { w: ['saturated'] }, [0], rows)
    await call('end_single_tries', ['w'], rows, { w: ['failed'] }, null, null)
    await call('is_past', 1, 0, null)
    await call('join_settled', 0, null, null)
    await call('sent_events', 'none', 0, 1)
    await call('count_resent', 1, null, null, 0, 1, 1)
    await call('busiest_key_share', 1, null, 0, 1)
    await call('resend_of', 'none', 1)
    await call('begin_resend', 'none', 0)
    await call('restore_spans', 'none', '[]', 0, 1, '{}')
    await call('restore_deliveries', 'none')
    await call('end_resend', 'none', 0)
    await call('seek_webhook', 'none', 0, false)
    await call('skip_through', 'none', 0, 0)
    await call('owe_deliveries', 'none', 1, null, null)
    await call('forget_resends', 1)
    await call('without_repeats', 'none', [1])
    await call('without_dropped_rows', ['none'], {}, [1], '[]')
    await call('give_up_delivery', 'none', 0, true, 1)
    const [leases, flags] = [[[false], [false], [false]], { w: ['failed'] }]
    const ends = ['{"w":"why"}', '{"w":{"to":9,"open":[3]}}']
    await call(
      'write_webhooks',
      ['w'],
      null,
      null,
      null,
      null,
      ['w'],
      [2],
      ...leases,
      [0],
      flags,
      [],
      ...ends,
      1000,
    )
    const outcomes = [...ends, rows, promote, log, [1], ['[[2,200,1,0]]']]
    await call('write_outcomes', ['w'], [token], [2], ...leases, [0], flags, ...outcomes, 1000, null)
    for (const name of ['is_active', 'is_stopped', 'takes_events']) await call(name, null)
    for (const name of ['is_due', 'has_expired', 'work_after']) await call(name, null, 'epoch')
    await call('lacks_key', 'v1.k.x', ['k'])
    await call('can_decrypt', 'w', null, null, ['k'])
    await call('describe_alerts', ['webhook.disabled'], ['w'], ['{}'], '[]')
    await call('add_wait', ['[[2,200,1,0]]'], '[]', 300)
    await call('write_receipts', ['w'], [0], [2], ['[[2,200,1,0],[3,200,1,0]]'], '[]', [], null)
    await call('take_back_receipts', ['w'], [0], '{"w": ["isRepeat"]}', ['[[4,200,1,0]]'], '[]', [])
    await call('receipt_bins', 2)
    await call('receipts_of', 'w', 2)
    for (const offset of [2, null]) await call('receipt_page', 'w', offset, 'infinity')
    await call('erase_receipts', ['w'], [3])
    await call('tidy_receipts', null, 10)
    await owner.query(`update millrace.webhooks set url = url || 'new'`)
    called.add('note_former_url')
    await call('forget_former_urls', 'w')
    await call('keep_requests', '[]', '[]', ['w'], [1], [1], [true], [null], [null], ['"ok"'], [], [])

    await call('append', 's', ...event, null, null, ['x'])
    await call('begin_tenant_erasure', 'x')
    expect(await call('erase_tenant', 'x', 10)).toMatchObject([{ o_events: '1', o_done: true }])
    await owner.query(`insert into millrace.erased_events values (1, 2, '2000-01-01')`)
    expect(await call('sweep_erased', 10)).toEqual([{ sweep_erased: 1 }])
    await call('forget_deliveries', 1, [2])
    await call('forget_deliveries_to', 1, [2], [])
    await call('begin_event_erasure', 's', [2])
    await owner.query(`grant update on millrace.erased_events to public`)
    await call('erase_copies', 1, [2], 10)
    await call('unblock_consumers')
    for (const name of ['forget_runs', 'end_hooks_of', 'pass_on_events']) await call(name, [0])
    await call('event_of_run', 0)

    await call('ensure_stream', 'other')
    await call('put_source', '{"name":"in","provider":"stripe","stream":"in","tenant":"y"}', '{}')
    await call('append_received', 'in', null, 'in', 'y', ['a'], ['t'], ['1'], null)
    await run('call', 'receive', ['in', null, 'in', 'y', ['a', 'b'], ['t', 't'], ['1', '2'], null])
    await call('raise_offsets', 100)
    await call('append', 's', ...event, null, null, ['x'])
    await call('is_undecided', 1)
    await call('publish_event', 'sql', 'a', `[${'[],'.repeat(600)}1]`, 'k', null, '{"a":"b"}', 'once')
    await call('publish_on_commit', 'sql', 'a', '1', 'k', 't', '{"a":"b"}', 'later')
    for (const inner of ['queue_event', 'content_hash']) called.add(inner)
    await call('send_message', 'sql', '1')
    await call('consume_events', 'sql', 'c', 1, ['a*'])
    await call('event_deliveries', 'sql', 1)
    await call('event_receipts', 'sql', 1)
    await call('logged_attempts', 'w', 1, 'now')
    await call('selects_event', ['a*'], '{"data":[1]}', 'a', null, '1')
    for (const name of ['matches_pattern', 'matches_alternatives']) await call(name, '[1]', '"a"')
    await call('comparable_json', '"😀"')
    await call('cut_text', 'ab', 1)
    await call('parse_number', '1e999')
    await call('lock_consumer', 1, '', 'c')
    await call('save_offset_from', 1, '', 'd', 0, 1)
    const consumer = { name: 'k', selection: 's', hasReset: true }
    const consuming = [checkJob({ name: 'k.consumer', on: [{ stream: 'sql' }], consumer })]
    const ofConsumer = { jobs: consuming, streams: [], sources: [] }
    await call('apply_declarations', 'consuming', 'consuming', ofConsumer, {}, 'epoch')
    await call('route_to_triggers')
    const [{ o_data: place }] = await call('read_batch', 'k.consumer', 's', 10, 1000, 100, true)
    await call('count_old_wakes', 1)
    await call('note_batch', 'k.consumer', 0, null, place, { offset: 1, error: 'e' }, 1, true, null)
    expect(await call('take_batch', 'k', place, 1, 'mark')).toEqual([{ take_batch: true }])
    await call('save_offset_from', JSON.parse(place).streamId, '', 'k', 1, 2)
    await call('rebuild_consumer', 'sql', 'k', true)
    await call('retry_consumer', 'sql', 'k')
    await call('consumer_due_at', 1)
    await call('note_incomplete', 1, 'k', 0)
    await call('rebuildable_consumers', 1)
    await call('consumer_risks')
    await call('consumer_progress', 'sql', 'k')
    await call('assert_unmanaged', 1, 'c')
    for (const name of ['declare', 'route_to', 'wake', 'watch', 'managed']) called.add(`${name}_consumer`)
    const [{ server_run: server }] = await call('server_run')
    for (const waker of [null, '', 'relay', server]) {
      const options = [
        null,
        'k',
        '{"millrace-tenant":"x"}',
        0,
        null,
        null,
        1,
        1,
        1,
        1,
        2,
        'once',
        1000,
        'window',
      ]
      await call('send_one', 'sql', '1', ...options, waker)
      await call('append_one', 'sql', 'a', null, '1', null, null, null, null, null, waker)
      await call('wake_after_write', 'queue', 'sql', 1, waker)
    }
    await call('wake_committed', JSON.stringify([{ server, id: '1', subject: 'q1' }]), '["soon q1"]')
    for (const offerMs of [null, 4_000]) await call('relay_tick', offerMs)
    await client.query(`select pg_catalog.pg_current_xact_id(), millrace.leave_wake('s1')`)
    for (const name of ['relay_state', 'check_relay']) await call(name)
    await run('call', 'relay_wakes', [])
    for (const inner of ['leave_wake', 'confirm_wake', 'relay_offer_ms', 'send_left_wakes']) called.add(inner)
    await call('assert_origin', 'sql', null, ['{"source":"a"}'])
    await call('is_from', '[{"origin":"source:a"}]', 'unknown', 'a', '{"source":"b","source-id":"1"}')
    await call('is_from_now', '[{}]', 0, 0)
    await owner.query(`create schema mine authorization ${role.role}`)
    await client.query('create table mine.t (id integer primary key, a integer)')
    await call('watch_table', 'mine.t', ['a'])
    await client.query('truncate mine.t; insert into mine.t values (1); update mine.t set a = 1')
    await call('count_backfill', 'mine.t', 1)
    await call('backfill_rows', 'mine.t', 1)
    await call('join_backfill', 'mine.t', 1, null)
    await client.query('alter table mine.t drop a; delete from mine.t')
    await call('renew_watches')
    await call('publish_change', 'sql', 't', ['id', 'id'], 1, 1, null, ['1', '1'])
    await call('order_versions', ['a', null], [null, 'a'])
    await call('has_native_cast', 'text')
    for (const name of ['should_hand_over', 'other_watch_roles']) await call(name, 'mine.t', 10)
    await expect(call('owners_rows')).rejects.toThrow('pg_temp')
    await call('is_large_filter', '{}')
    await call('is_deeper_than', '[[]]', 1)
    await call('is_deeper_than', '[]'.repeat(33), 32)
    await call('note_taken_refusal', 'none', 1)
    await call('unwatch_table', 'mine.t')
    for (const inner of [
      ...['assert_argument', 'assert_labels', 'assert_name', 'is_label', 'storable_headers', 'storable_json'],
      ...[
        'publish_text',
        'send_text',
        'read_table',
        'lend_rows_to_owner',
        'hand_over_watch',
        'may_publish_changes',
      ],
      ...['column_json', 'describe_change', 'primary_key_of', 'read_columns', 'value_json', 'foreign_code'],
      ...['record_change', 'queue_change', 'publish_queued', 'hurry_changes', 'watch_source', 'write_watch'],
      ...['append_change', 'changed_setting', 'guess_stream_id', 'is_type'],
      ...['defer_truncation', 'publish_truncation', 'watch_function', 'watched_tables'],
      ...['is_watched_as', 'table_parts', 'lock_for_watch', 'table_holders', 'try_lock_tables', 'key_ranges'],
    ])
      called.add(inner)
    await call('lock_limits', 1, true)
    await call('declare_limits')
    await call('limits_room', 1, '', 1, 'now')
    await call('limit_room', -1, 1, '', 1, 'now')
    await call('limit_places', -1, 'k', 'now')
    await call('limit_line', 1, 'infinity', 1, 'now', 1)
    await call('limit_turn', 1, 2, '')
    await call('limit_hold', 1, '', null, 'now')
    await call('limit_due_at', 1, 'now')
    await call('wait_for_limit', 1, '', null, null, 1, 'now')
    await call('end_limited_claim', 1, true, 1, 'now')
    await call('leave_lines', 1, '', [2], 'now')
    await call('fit_limits', 1, [0], null, 'now')
    await call('hold_for_limit', 1, 'k', [0], 'now')
    await call('count_for_limits', 1, [0], true, 'now')
    await call('wake_line', -1, 'k')
    await call('release_waiter', 0, null)
    for (const name of ['wake_limits', 'release_missed', 'mark_started', 'unblock_all']) await call(name, 1)
    await call('assert_caller', 'millrace.last_offset')
    for (const agent of [null, 'key_1', 'user']) await call('count_webhooks', 1, 'x', agent, true)
    await call('check_imports', 1, ['a'], ['x'], ['https://a.example/'], [false], [null], 5, true)
    await call('hold_tenants', ['x', 'y'], true)
    await call('wake_webhooks', 1, ['wh_1'], ['raw'])
    await call('measure_types', 1, 'a')
    await client.query('update millrace.messages set awaited = true; delete from millrace.messages')
    called.add('wake_awaiting')
    // a new function needs a call above
    expect([...called].toSorted()).toEqual(sources.map(({ name }) => name))
  })
})

describe('every function and procedure', () => {
  let session: Awaited<ReturnType<typeof openMigratedSession>>
  beforeAll(async () => {
    session = await openMigratedSession()
  })
  afterAll(() => session.close())

  const namesWhere = async (condition: string): Promise<string[]> => {
    const { rows } = await session.client.query<{ name: string }>(
      `select p.proname::text as name from pg_catalog.pg_proc p
        where p.pronamespace = 'millrace'::regnamespace and ${condition}`,
    )
    return rows.map(({ name }) => name).toSorted()
  }

  it('fixes its search path, or is known not to', async () => {
    const without = await namesWhere(
      `not coalesce(p.proconfig, '{}') @> '{"search_path=pg_catalog, pg_temp"}'`,
    )
    expect(without).toEqual(Object.keys(withoutSearchPath).toSorted())
  })

  it('has the settings of its source, with the planner sets expanded', async () => {
    const settings = async () => {
      const { rows } = await session.client.query(
        `select proname, array(select unnest(proconfig) order by 1) as settings from pg_catalog.pg_proc
          where pronamespace = 'millrace'::regnamespace order by proname`,
      )
      return rows
    }
    const migrated = await settings()
    await session.client.query('begin')
    try {
      for (const { text } of sources) await session.client.query(text)
      expect(await settings()).toEqual(migrated)
    } finally {
      await session.client.query('rollback')
    }
  })

  it('is closed to PUBLIC where it has the rights of its owner', async () => {
    expect(await namesWhere('p.prosecdef')).toContain('append')
    expect(await namesWhere(`p.prosecdef and has_function_privilege('public', p.oid, 'EXECUTE')`)).toEqual([])
  })
})
