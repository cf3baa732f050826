import { sql } from 'drizzle-orm'
import { expect } from 'vitest'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { requestOf } from '../../../../src/runtime/drains/find-work.ts'
import { createDeployment } from '../../../../src/work/jobs/deployment.ts'
import { releaseLock, renewLock } from '../../../../src/work/locks/hold.ts'
import { locksAreForgotten } from '../../../../src/work/locks/purge-locks.ts'
import { tryAcquireLock } from '../../../../src/work/locks/try-acquire.ts'
import { createSystemPorts, silentLog } from '../../../../src/base/ports/system-ports.ts'
import { claimMessages } from '../../../../src/work/queues/claim-messages.ts'
import type { NewMessage } from '../../../../src/work/queues/message.ts'
import { nextSweepInMs } from '../../../../src/work/queues/next-sweep.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { sendMessages } from '../../../../src/work/queues/send-messages.ts'
import * as settle from '../../../../src/work/queues/settle-messages.ts'
import { sweepQueues } from '../../../../src/work/queues/sweep-queues.ts'
import { updateMessage } from '../../../../src/work/queues/update-message.ts'
import { validateMessage } from '../../../../src/work/queues/validate-message.ts'
import { putSchedule } from '../../../../src/work/schedules/put-schedule.ts'
import { tickSchedules } from '../../../../src/work/schedules/tick-schedules.ts'
import { appendEntries } from '../../../../src/work/steps/append-entries.ts'
import { cancelAllRuns, cancelRun, signalRun } from '../../../../src/work/steps/control-runs.ts'
import { getRun, getRunStates } from '../../../../src/work/steps/get-run.ts'
import { readResults } from '../../../../src/work/steps/read-results.ts'
import { saveSteps, type StepWrite, type Wait } from '../../../../src/work/steps/save-steps.ts'
import { loadOutput } from '../../../../src/work/steps/stored-output.ts'
import { readTails } from '../../../../src/events/streams/live/read-tails.ts'
import { publishEvents } from '../../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../../src/events/streams/read-events.ts'
import { claimWebhooks } from '../../../../src/webhooks/engine/claim/claim.ts'
import { loadDeliveries } from '../../../../src/webhooks/engine/read/load-deliveries.ts'
import { readTenantPages } from '../../../../src/webhooks/engine/claim/tenant-pages.ts'
import { fanOuts } from './fan-out-statements.ts'
import { appRouting } from './routing-statements.ts'
import { keyIds } from '../../../support/encryption.ts'

/** Runs and measures some statements. */
export type Step = <Result>(name: string, work: (on: Db) => Promise<Result>) => Promise<Result>

/** Runs every statement that is sent for each message, event, schedule or lock, with small batches. Can be repeated. */
export async function frequentStatements(db: Db, step: Step): Promise<void> {
  await messages(step, 'plain', () => ({}))
  await messages(step, 'ordered', (n) => ({ key: n === 0 ? 'hot' : `k${n}` }))
  await messages(step, 'limited', () => ({ key: 'hot' }))
  await messages(step, 'shared', (n) => ({ headers: { [tenantHeader]: `t${n % 2}` } }))
  await specialMessages(db, step)
  await runs(db, step)
  await fanOuts(db, step)
  await webhooks(db, step)
  await sharedData(db, step)
  await appRouting(db, step)
  await schedulesAndLocks(db, step)
}

function send(on: Db, queue: string, fields: (n: number) => Partial<NewMessage>) {
  const batch = [0, 1, 2, 3].map((n) => ({ dataText: '1', priority: -1, leaseMs: 600_000, ...fields(n) }))
  return sendMessages(on, queue, batch, { tx: on.drizzle })
}

async function messages(
  step: Step,
  queue: string,
  fields: (n: number) => Partial<NewMessage>,
): Promise<void> {
  const claim = async (name: string) => {
    const claimed = await step(`${queue}: ${name}`, (on) => claimMessages(on, queue, { limit: 4 }))
    expect(claimed.messages).toHaveLength(4)
    return claimed.messages.map(({ id, lease }) => ({ id, lease, delayMs: 0, reason: 'no' }))
  }
  await step(`${queue}: send`, (on) => send(on, queue, fields))
  const first = await claim('claim')
  await step(`${queue}: extend`, (on) => settle.extendMessages(on, queue, first))
  await step(`${queue}: retry`, (on) => settle.retryMessages(on, queue, first.slice(0, 2)))
  await step(`${queue}: return`, (on) => settle.returnMessages(on, queue, first.slice(2)))
  const second = await claim('claim again')
  await step(`${queue}: ack`, (on) => settle.ackMessages(on, queue, second.slice(0, 2)))
  await step(`${queue}: fail`, (on) => settle.failMessages(on, queue, second.slice(2, 3)))
  const { id, lease } = second[3]!
  await step(`${queue}: start`, (on) =>
    runQuery(on, sql`select millrace.start_message(${id}::bigint, ${lease}::uuid)`),
  )
  const chained = sql`select millrace.ack_and_claim(${queue}::text, 1, '{absent}', null, null, 0, null, true, null,
    array[${id}::bigint], array[${lease}::uuid], '{hot}')`
  await step(`${queue}: ack and claim`, (on) => runQuery(on, chained))
}

async function specialMessages(db: Db, step: Step): Promise<void> {
  const draft = (n: number) =>
    ({ type: 'rare', priority: 1, dedupeKey: `d${n}`, dedupeMode: 'replace' }) as const
  await step('send with dedupe keys', (on) => send(on, 'plain', draft))
  const sent = await step('replace', (on) => send(on, 'plain', draft))
  await step('update', (on) => updateMessage(on, 'plain', sent.messages[0]!.id, { priority: 2 }))
  const options = { limit: 10, types: ['rare', 'absent'], leaseMs: 1 }
  const typed = await step('claim by type', (on) => claimMessages(on, 'plain', options))
  expect(typed.messages).toHaveLength(4)
  const key = crypto.randomUUID()
  await step('paced: send', (on) => send(on, 'paced', (n) => ({ key: `${key}${n}` })))
  await step('paced: claim', (on) => claimMessages(on, 'paced', { limit: 4 }))
  await step('quota: send', (on) => send(on, 'quota', (n) => ({ key: `${key}${n % 2}` })))
  await step('quota: claim', (on) => claimMessages(on, 'quota', { limit: 4 }))
  await step('used up: claim', (on) => claimMessages(on, 'used-up', { limit: 4 }))
  const debounce = (n: number) =>
    ({ dedupeKey: `b${n}`, dedupeMode: 'debounce', delayMs: 3_600_000, maxDelayMs: 86_400_000 }) as const
  await send(db, 'plain', debounce)
  await step('debounce', (on) => send(on, 'plain', debounce))
  await runQuery(db, sql`update millrace.dedupe_keys set expires_at = now() where key = 'd0'`)
  await step('sweep', (on) => sweepQueues(on))
  await step('next sweep', (on) => nextSweepInMs(on))
}

async function runs(db: Db, step: Step): Promise<void> {
  const headers = { [tenantHeader]: 'zulu' }
  await step('runs: send', (on) =>
    send(on, 'steps', (n) => ({ headers, dedupeKey: `d${n}`, dedupeMode: 'untilDone' })),
  )
  const claim = async (limit: number) => (await claimMessages(db, 'steps', { limit })).messages
  const claimed = await claim(4)
  const save = (name: string, count: number, write: Pick<StepWrite, 'kind' | 'state'> & Wait, more = {}) => {
    const run = { leaseMs: 600_000, known: 1, ageMs: 0, advances: true, waits: true, loads: true, ...more }
    const steps = [{ name, seen: 0, attempts: 1, ...write }]
    return step(`runs: ${name}`, (on) =>
      saveSteps(
        on,
        claimed.slice(0, count).map(({ id, lease }) => ({ run: { id, lease, ...run }, steps })),
      ),
    )
  }
  const entries = ['chunk', 'restart'].map((type, n) => {
    return { kind: 'output', type, step: null, attempt: 1, data: '1', number: n + 1, addedAt: 0 } as const
  })
  await step('runs: emit', (on) =>
    appendEntries(
      on,
      claimed.map((message) => ({ message, entries })),
      0,
    ),
  )
  await step('runs: load output', (on) => loadOutput(on, claimed[0]!.id))
  await step('runs: read output', (on) => getRunStates(on, [{ job: 'steps', id: claimed[0]!.id, after: 0 }]))
  await step('runs: await results', (on) =>
    readResults(on, [
      { job: 'steps', id: claimed[0]!.id, dedupeKey: null, tenant: null, wantsWake: true },
      { job: 'steps', id: null, dedupeKey: 'd1', tenant: null, wantsWake: false },
      { job: 'steps', id: null, dedupeKey: 'd2', tenant: 'zulu', wantsWake: false },
    ]),
  )
  await save('save', 4, { kind: 'run', state: 'succeeded' })
  const message = validateMessage({ dataText: '1', priority: -2 })
  expect(
    await save('call', 2, { kind: 'call', state: 'waiting', job: 'steps', message }, { park: ['call'] }),
  ).toMatchObject([{ lease: 'parked' }, { lease: 'parked' }])
  const called = await claim(2)
  await step('runs: signal', (on) => signalRun(on, 'steps', { dedupeKey: 'd0' }, 'go', '1'))
  await step('runs: ack', (on) => settle.ackMessages(on, 'steps', [...called, claimed[2]!]))
  await step('runs: fail', (on) => settle.failMessages(on, 'steps', [{ ...claimed[3]!, reason: 'no' }]))
  await step('runs: get', (on) => getRun(on, 'steps', claimed[0]!.id))
  await step('runs: get an unknown one', (on) => getRun(on, 'steps', { dedupeKey: 'absent' }))
  await step('runs: cancel', (on) => cancelRun(on, 'steps', claimed[0]!.id))
  await settle.ackMessages(db, 'steps', await claim(2))
  await step('runs: cancel a tenant', (on) => cancelAllRuns(on, 'steps', { tenant: 'zulu' }))
  await step('runs: cancel a key', (on) => cancelAllRuns(on, 'steps', { key: 'absent' }))
  await runQuery(db, sql`update millrace.runs set ended_at = '2000-01-01' where tenant = 'zulu'`)
  expect(await step('runs: remove', (on) => sweepQueues(on))).toMatchObject({ removed: 5 })
}

async function webhooks(db: Db, step: Step): Promise<void> {
  const event = { type: 'a', tenant: 'zulu', dataText: '1' }
  const publish = (on: Db) =>
    publishEvents(on, 'orders', [event, event], { tx: on.drizzle, idempotencyKey: crypto.randomUUID() })
  // Postgres only keeps a plan after five calls
  await step('publish often', async (on) => {
    for (let n = 0; n < 5; n++) await publish(on)
  })
  const [first, last] = (await step('publish', publish)).offsets as [number, number]
  await step('read', (on) => readEvents(on, 'orders', { after: first - 1 }))
  await step('read a type', (on) => readEvents(on, 'orders', { after: first - 1, types: ['b'] }))
  await step('read a tenant', (on) => readEvents(on, 'orders', { after: 0, tenant: 'zulu' }))
  const tail = { stream: 'orders', id: null, after: first - 1, audiences: [null, 'zulu', 'none'] }
  await step('read for open pages', (on) => readTails(on, [tail]))

  const [stream] = await runQuery<{ id: number }>(
    db,
    sql`select id from millrace.streams where name = 'orders'`,
  )
  const page = { streamId: stream!.id, tenant: 'zulu', after: 0, limit: 5 }
  await step('read several tenants', (on) => readTenantPages(on, [page, { ...page, tenant: 'none' }], 1000))
  const lease = { token: '', leaseMs: 600_000, limit: 5, environment: null, keyIds }
  let version = 0
  const claim = async (name: string, changed: string[]): Promise<void> => {
    lease.token = crypto.randomUUID()
    const scope = { streams: [stream!.id], webhooks: changed }
    const routed = new Map([[stream!.id, first - 1]])
    const read = { events: 5, bytes: 1000, positions: {} }
    version = (await step(name, (on) => claimWebhooks(on, { ...lease, scope, routed, read }))).webhooks[0]!
      .version
  }
  /** Saves the states of both events, and releases the webhook. */
  const flush = (on: Db, offset: number, states: string[]) => {
    const unit = { id: 'wh_zulu', unit: 'k' }
    const rows = states.map((state, n) => ({ ...unit, offset: first + n, state, attempts: 1, delay: 0 }))
    return runQuery(
      on,
      sql`select millrace.write_outcomes('{wh_zulu}', array[${lease.token}::uuid], array[${offset}::bigint], '{t}', '{f}', '{t}',
        array[${version}::bigint], '{"wh_zulu": ["troubled", "isRepeat"]}', null, null, ${JSON.stringify(rows)}::json, ${JSON.stringify([unit])}::json, null, '{2}', array[${`[[${first},200,1,0],[${last},200,1,0]]`}::text], 1000, null)`,
    )
  }
  await claim('claim webhooks', ['wh_zulu', 'wh_all'])
  await runQuery(
    db,
    sql`with ended as (update millrace.webhook_leases set ends_at = now() where token = ${lease.token}::uuid)
      update millrace.webhooks set lease_until = now() where id = 'wh_zulu'`,
  )
  await claim('take over webhooks', [])
  // enough of them that it looks for old ones to delete
  await step('keep requests', (on) =>
    runQuery(
      on,
      sql`select millrace.keep_requests('[]', '[]', array_agg('wh_zulu'::text), array_agg(n), array_agg(1), array_agg(true),
        null, null, null, '{wh_zulu}', '{0}')::text from generate_series(1::bigint, 100) n`,
    ),
  )
  await runQuery(db, sql`delete from millrace.sent_requests where webhook_id = 'wh_zulu'`)
  await step('save failures', (on) => flush(on, last, ['retrying', 'blocked']))
  await step('read receipts', (on) =>
    runQuery(on, sql`select r.status from millrace.event_receipts('orders', ${first}::bigint) r`),
  )
  expect(await step('load retries', (on) => loadDeliveries(on, ['wh_zulu']))).toHaveLength(1)
  const [claimed] = await runQuery<{ version: string }>(
    db,
    sql`select lease_version::text as version from millrace.webhooks where id = 'wh_zulu'`,
  )
  const loadKey = (on: Db) => loadDeliveries(on, ['wh_zulu'], ['k'], undefined, Number(claimed!.version))
  expect(await step('load a key', loadKey)).toHaveLength(2)

  const job = { name: 'on-orders', on: [{ stream: 'orders' }], handler() {} }
  const deployment = await createDeployment({ jobs: [job], streams: [], ports: createSystemPorts(), env: {} })
  await deployment.sync(db)
  await runQuery(db, sql`update millrace.job_triggers set "offset" = ${last}::bigint`)
  const { offsets } = await step('publish again', publish)
  lease.token = crypto.randomUUID()
  const drain = {
    drain: '00000000-0000-4000-8000-000000000000',
    maxDrains: 1,
    timeoutMs: 30_000,
    readyCount: 5,
  }
  const request = JSON.stringify({
    ...lease,
    ...drain,
    pageEvents: 10,
    pageBytes: 1000,
    webhookIds: ['wh_zulu'],
    deployment: requestOf(deployment),
  })
  const found = await step('find work', (on) =>
    runQuery(on, sql`select * from millrace.find_work_for_drain(${request}::json)`),
  )
  expect(found).toMatchObject([{ o_webhooks: expect.stringContaining('wh_zulu') }])
  version++
  await step('save outcomes', (on) => flush(on, offsets[1]!, ['gone', 'dead']))
}

async function sharedData(db: Db, step: Step): Promise<void> {
  const job = { name: 'on-large', on: [{ stream: 'large' }], handler() {} }
  const options = { name: 'large', jobs: [job], streams: [], ports: createSystemPorts(), env: {} }
  await (await createDeployment(options)).sync(db)
  const dataText = JSON.stringify('x'.repeat(600))
  const route = async (on: Db) => {
    await publishEvents(on, 'large', [{ type: 'a', dataText }], { tx: on.drizzle })
    await runQuery(
      on,
      sql`select millrace.route_to_job(millrace.ensure_stream('large'), millrace.ensure_queue('on-large'), millrace.last_offset())`,
    )
  }
  await route(db)
  await step('shared data: route', route)
  const { messages: claimed } = await step('shared data: claim', (on) =>
    claimMessages(on, 'on-large', { limit: 2 }),
  )
  expect(claimed).toMatchObject([{ dataText }, { dataText }])
  await step('shared data: trim', (on) =>
    runQuery(on, sql`select millrace.trim_stream('large', millrace.last_offset(), 10)`),
  )
  await settle.ackMessages(db, 'on-large', claimed)
}

async function schedulesAndLocks(db: Db, step: Step): Promise<void> {
  const schedule = { everyMs: 3_600_000, target: { kind: 'queue', name: 'plain' }, dataText: '1' } as const
  await step('put a schedule', (on) => putSchedule(on, 'report', schedule))
  await runQuery(
    db,
    sql`update millrace.schedules set next_at = next_at - interval '1 hour' where name = 'report'`,
  )
  const tick = await step('fire a schedule', (on) =>
    tickSchedules(on, { random: Math.random, log: silentLog }),
  )
  expect(tick.fired).toBe(1)
  const ttl = { ttlMs: 600_000 }
  const lock = await step('acquire a lock', (on) => tryAcquireLock(on, 'report', ttl))
  await step('renew a lock', (on) => renewLock(on, lock!, ttl))
  await step('release a lock', (on) => releaseLock(on, lock!))
  await step('look for old locks', (on) => runQuery(on, sql`select ${locksAreForgotten(on)}`))
}
