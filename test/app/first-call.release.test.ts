import { sql } from 'drizzle-orm'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { silentLog, systemClock } from '../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../src/millrace.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { useDatabase } from '../webhooks/inbound/support/site.ts'
import { extent } from '../support/extent.ts'
import { startReceiver } from '../support/receiver.ts'
import { rootKey } from './support/apps.ts'
import { calls, declareShop, routeCalls, stripe, type Call } from './support/first-calls.ts'
import { encryptionKey } from '../support/encryption.ts'

const shared = useDatabase()
const receiver = await startReceiver()
afterAll(() => receiver.close())
const settings = {
  ...{ MILLRACE_ROOT_KEY: rootKey, MILLRACE_ENCRYPTION_KEY: encryptionKey },
  ...{ MILLRACE_ALLOW_INSECURE_TARGETS: '1', MILLRACE_ALLOWED_TARGETS: '127.0.0.1/32' },
}

/** A process or a function whose wakes nobody takes. `close` waits for what it does after a call. */
function load(isServerless: boolean): { app: App; close(): Promise<void> } {
  const app = defineApp({ db: shared.db, log: silentLog })
  const left: Promise<unknown>[] = []
  const env = { ...settings, ...(isServerless && { MILLRACE_QUEUE: { async send() {} } }) }
  runtimeOf(app).setHost(() => ({ env, ...(isServerless && { waitUntil: (work) => void left.push(work) }) }))
  async function close(): Promise<void> {
    while (left.length > 0) await left.pop()
    await app.close()
  }
  return { app, close }
}

async function declare(isNew: boolean, isServerless: boolean): Promise<void> {
  const { app, close } = load(isServerless)
  declareShop(app, isNew)
  await runtimeOf(app).ready()
  await close()
}

function empty(): Promise<unknown> {
  return shared.db.drizzle.execute(sql`do $$ declare t text; begin
    set local session_replication_role = replica;
    for t in select tablename from pg_tables where schemaname = 'millrace' and tablename !~ '^installation$|migrations' loop
      execute format('delete from millrace.%I', t);
    end loop;
  end $$`)
}

/** What a call can change. The events that wait become runs first. */
async function effects(): Promise<unknown> {
  await runQuery(shared.db, sql`select millrace.route_to_triggers()::text`)
  const tables = sql.raw(`select array(select t::text from (
      select json_build_array(q.name, m.state, m.data, m.attempts, m.id > (select min(id) from millrace.messages)
          and m.start_by < now() + interval '10 minutes')::text
        from millrace.messages m join millrace.queues q on q.id = m.queue_id
      union all select json_build_array('run', state, dedupe_key)::text from millrace.runs
      union all select json_build_array('step', name, state)::text from millrace.steps
      union all select json_build_array('event', type, data)::text from millrace.events
      union all select json_build_array(name, retain_count, retain_age_ms, keep_unread)::text from millrace.streams
      union all select json_build_array(name, concurrency, start_within_ms)::text from millrace.queues
      union all select json_build_array(name, paused, next_at)::text from millrace.schedules
      union all select json_build_array(type, schema)::text from millrace.event_types
      union all select json_build_array(format, state)::text from millrace.webhooks) t order by 1)::text as rows`)
  return runQuery(shared.db, tables)
}

/** Without ids, offsets, times and secrets, which differ each time. */
function comparable(result: unknown): string | undefined {
  const varies =
    /^(id|ids|run|token|secret|next|first|last|head|horizon|through|since|until|now|cursor|lease|number|durationMs|spanMs)$|Id$|offset|At$|[a-z]AgeMs$|^oldest|Bytes$/i
  const text = JSON.stringify(result, (key, value: unknown) => (varies.test(key) ? undefined : value))
  return text
    ?.replace(/wh_\w+|token=[^"]+|\d{4}-[\d\-T:.]+Z/g, '…')
    .replace(/\/(runs|messages)\/\d+|(run|message) \d+/g, '…')
}

async function outcomeOf(
  call: Call,
  { hasOlder = false, isServerless = false, isFirst = true },
): Promise<object> {
  await empty()
  if (hasOlder) await declare(false, isServerless)
  const library = createMillrace({
    db: shared.db,
    webhooks: { encryptionKey, targets: { allowInsecure: true, allowedCidrs: ['127.0.0.1/32'] } },
  })
  const { id: run } = await library.queue('work').send({ data: null, key: 'k', dedupeKey: 'run' })
  const { id: webhook } = await library.webhooks.create({ stream: 'orders', url: receiver.url })
  await library.sources.put('stored', stripe.input)
  const { app, close } = load(isServerless)
  const shop = { ...declareShop(app, true), run, webhook, url: receiver.url }
  if (!isFirst) await runtimeOf(app).ready()
  const result = await call(shop).catch((error: Error & { code?: string }) => ({
    failed: error.code ?? error.message,
  }))
  await runtimeOf(app).ready()
  await close()
  return { result: comparable(result), effects: comparable(await effects()) }
}

/** Changes how long a first call waits for the declarations. */
function waitFor(ms: number): void {
  const spy = vi
    .spyOn(systemClock, 'setTimeout')
    .mockImplementation((work, given) => setTimeout(work, given === 2_000 || given === 5_000 ? ms : given))
  onTestFinished(() => spy.mockRestore())
}

const all = Object.entries({ ...calls, ...extent(routeCalls(false), routeCalls(true)) })
/** In the short form, an empty database only gets the calls that would miss a stream, a job or a source. */
const some = all.filter(([name]) => /^job\.(send|cancel)$|^store\.(s|q)|source/.test(name))
/** These only show a queue's messages once it is known as a job's. The test below has their first result. */
const readsOfRuns = ['job.list', 'GET /metrics']
const others = all.filter(([name]) => !readsOfRuns.includes(name))
const setups = [
  ['a function after an older deployment', { hasOlder: true, isServerless: true }, all],
  ['a process on an empty database', {}, extent(some, others)],
  ['a function on an empty database', { isServerless: true }, others],
  ['a process after an older deployment', { hasOlder: true }, all],
] as const

describe.each(extent(setups.slice(0, 2), setups))('J1: in %s', (_, setup, cases) => {
  it.each(cases)('%s does the same as a first call as later', async (_name, call) => {
    waitFor(60_000)
    expect(await outcomeOf(call, setup)).toEqual(await outcomeOf(call, { ...setup, isFirst: false }))
  })
})

it.each(readsOfRuns)(
  "J1: %s doesn't wait for declarations, so it shows no runs of a job that was never declared",
  async (name) => {
    const call = Object.fromEntries(all)[name]!
    const [first, later] = [await outcomeOf(call, {}), await outcomeOf(call, { isFirst: false })]
    const run = /"queued"|millrace_runs_total\{job_name/
    expect(first).toEqual({ ...later, result: expect.not.stringMatching(run) })
    expect(later).toMatchObject({ result: expect.stringMatching(run) })
  },
)

it('J1: the table has every call of an app, a job, a stream and a consumer', () => {
  const { app, job, orders } = declareShop(load(false).app, true)
  const methods = Object.entries({ app, job, stream: orders, consumer: orders.consumer('c') }).flatMap(
    ([name, handle]) =>
      Object.entries(handle).flatMap(([key, member]) =>
        typeof member === 'function' ? `${name}.${key}` : [],
      ),
  )
  // these only declare, or make a handle, or begin and end the app. `fetch` has the routes
  const others = 'stream job consumer limit source table fetch start close'
    .split(' ')
    .map((name) => `app.${name}`)
  expect(methods.filter((name) => !(name in calls))).toEqual([...others, 'stream.on', 'stream.consumer'])
})

it("J1: a first call goes ahead if the declarations wait for the caller's own transaction", async () => {
  await empty()
  waitFor(50)
  const { app, close } = load(false)
  const { orders } = declareShop(app, true)
  await shared.db.drizzle.transaction(async (tx) => {
    await createMillrace({ db: shared.db }).stream('orders').publish({ type: 'made', data: 1 }, { tx })
    await orders.publish({ type: 'paid', data: 2 }, { tx })
  })
  await close()
  await effects()
  expect(await createMillrace({ db: shared.db }).queue('mail').stats()).toMatchObject({ ready: 2 })
})
