import { afterEach, beforeEach, expect, it } from 'vitest'
import { refusedText } from '../../../src/postgres/db/split-refused.ts'
import { createWorld, duplicatesOf, type World } from './support/world.ts'

let world: World
let troubled: string
beforeEach(async () => {
  world = await createWorld()
  troubled = (await world.webhook({ path: '/bad', tenant: 'bad', scheduleMs: [0, 200], maxAttempts: 4 })).id
  await world.webhook({ path: '/good', tenant: 'good' })
})
afterEach(() => world.close())

const requestsTo = (path: string) => world.receiver.requests.filter((one) => one.path === path)
const isAside = (kind: string) =>
  world.until(
    `select from millrace.set_aside where kind = '${kind}' and name = '${troubled}'`,
    (rows) => rows.length > 0,
  )
const hasSaved = (tenant: string) =>
  world.until(
    `select from millrace.webhooks w where tenant = '${tenant}' and lease_token is null
      and "offset" >= (select max("offset") from millrace.events where tenant = w.tenant)`,
    (rows) => rows.length > 0,
  )

it('D6: an attempt whose response Postgres refuses is saved without its texts, and nothing is repeated', async () => {
  await world.sql(`alter table millrace.attempts add constraint polite check (answer <> 'rude')`)
  world.receiver.answer(({ path }) => (path === '/bad' ? { status: 500, body: 'rude' } : {}))
  await world.publishFor(['bad', 'good'])
  world.start()
  await world.until(`select from millrace.deliveries where state = 'dead'`, (rows) => rows.length === 1)
  await hasSaved('good')
  expect(await world.sql('select attempt, status, answer, error from millrace.attempts order by id')).toEqual(
    [1, 2, 3, 4].map((attempt) => ({ attempt, status: 500, answer: null, error: refusedText })),
  )
  expect([requestsTo('/bad').length, requestsTo('/good').length]).toEqual([4, 1])
  expect(await world.sql('select kind, sql_state, constraint_name from millrace.set_aside')).toEqual([
    { kind: 'texts', sql_state: '23514', constraint_name: 'polite' },
  ])
})

it('D6: a locked delivery only holds up its own webhook, which keeps its outcomes and its order', async () => {
  let lock: Awaited<ReturnType<World['transaction']>> | undefined
  let open = (): void => {}
  const until = new Promise<void>((resolve) => (open = resolve))
  world.receiver.answer(({ path }) => {
    if (path === '/good') return {}
    return requestsTo('/bad').length <= 1 ? { status: 500 } : { until }
  })
  await world.publishFor(['bad', 'bad'], 'key')
  world.start()
  await world.receiver.waitFor(2)
  try {
    lock = await world.transaction('delete from millrace.deliveries')
  } finally {
    open()
  }
  await isAside('webhook')
  await world.publishFor(['good'])
  await hasSaved('good')
  await lock.query('rollback')
  await world.until('select from millrace.deliveries', (rows) => rows.length === 0)
  expect(requestsTo('/bad').map(({ body }) => JSON.parse(String(body)).data)).toEqual([0, 0, 1])
  expect(requestsTo('/good')).toHaveLength(1)
})

it('D6: a webhook whose row Postgres refuses is passed, tried at growing gaps, and delivered afterwards', async () => {
  await world.sql(`alter table millrace.webhooks add constraint known check (tenant <> 'bad') not valid`)
  await world.publishFor(['bad', 'good'])
  world.start({ engine: { leaseMs: 1_000 } })
  await hasSaved('good')
  await world.until(
    `select from millrace.set_aside where kind = 'webhook' and retry_at - refused_at > interval '0.5 s'`,
    (rows) => rows.length > 0,
  )
  expect(requestsTo('/bad')).toEqual([])
  await world.sql('alter table millrace.webhooks drop constraint known')
  await hasSaved('bad')
  expect(duplicatesOf(requestsTo('/bad'))).toEqual([])
})

it('D6: the gap is as long as the trouble has lasted, up to an hour, and starts anew after a rest', async () => {
  const gapAfter = async (since: string, due: string) => {
    await world.sql(
      `update millrace.set_aside set since = now() - $1::interval, retry_at = now() - $2::interval`,
      [since, due],
    )
    const [row] = await world.sql<{ ms: number }>(
      `select millrace.note_refusal('sweep', '1', null, null, null) as ms`,
    )
    return Math.round(row!.ms / 60_000)
  }
  expect(await gapAfter('0', '0')).toBe(0)
  expect(await gapAfter('10 minutes', '1 second')).toBe(10)
  expect(await gapAfter('10 days', '1 second')).toBe(60)
  expect(await gapAfter('10 days', '3 minutes')).toBe(0)
})

it.each(['delivery_receipts', 'attempts', 'deliveries'])(
  'D6: a lock on the whole table %s is outwaited, and blamed on nobody',
  async (table) => {
    world.receiver.answer(({ path }) => (path === '/bad' ? { status: 500 } : {}))
    const lock = await world.transaction(`lock table millrace.${table} in share mode`)
    await world.publishFor(['bad', 'good'])
    world.start()
    await world.until(
      `select from pg_stat_activity where datname = current_database() and wait_event = 'relation'
      and query_start < now() - interval '0.5 s'`,
      (rows) => rows.length > 0,
    )
    await lock.query('rollback')
    await hasSaved('good')
    expect(await world.sql('select from millrace.set_aside')).toEqual([])
  },
)

it('D6: a stored event with 9,000 nested lists stops no webhook with a filter', async () => {
  await world.webhook({ path: '/all', filter: { data: { new: { doc: [1] } } } })
  const inLists = (item: string) => '['.repeat(9_000) + item + ']'.repeat(9_000)
  const changes = { value: `{"doc":${inLists('1')}}`, object: inLists('{"doc":1}'), flat: '{"doc":1}' }
  await world.publishFor(Object.keys(changes))
  for (const [tenant, change] of Object.entries(changes))
    await world.sql('update millrace.events set data = $2 where tenant = $1', [tenant, `{"new":${change}}`])
  world.start()
  await expect.poll(() => requestsTo('/all').length, { timeout: 10_000 }).toBe(3)
})

const trigger = (kind: string, timing: string, statement: string) => `
  create function public.refuse() returns trigger language plpgsql as $$
    begin if new.tenant = 'bad' then ${statement}; end if; return new; end $$;
  create ${kind} trigger refuse after update on millrace.webhooks ${timing} for each row execute function public.refuse()`

it.for([
  ['a deferred trigger', 'P0001', trigger('constraint', 'initially deferred', `raise 'no'`)],
  ['an assertion', 'P0004', trigger('', '', 'assert false')],
  ['a mistake in a branch of a trigger', '42883', trigger('', '', 'perform new.tenant + 1')],
  [
    'a constraint on the token',
    '23514',
    `alter table millrace.webhooks add check (tenant <> 'bad' or lease_token is null)`,
  ],
] as const)('D6: a webhook whose lease fails by %s is set aside alone', async ([, state, statement]) => {
  await world.sql(statement)
  await world.publishFor(['bad', 'good'])
  world.start()
  await expect.poll(() => requestsTo('/good').length, { timeout: 10_000 }).toBe(1)
  expect(await world.sql(`select name, sql_state from millrace.set_aside where kind = 'webhook'`)).toEqual([
    { name: troubled, sql_state: state },
  ])
})
