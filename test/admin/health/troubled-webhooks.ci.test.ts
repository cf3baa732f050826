import { expect, it, onTestFinished } from 'vitest'
import { listWebhooks } from '../../../src/webhooks/registry/list-webhooks.ts'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'

it('an endpoint that has recovered from one outage is not flaky, but one that fails again is', async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  const client = checkedClient(world.db)
  await world.webhook({ scheduleMs: [0, 1] })
  world.start()
  for (const [round, flaky] of [0, 1].entries()) {
    world.receiver.answerNext({ status: 500 }, { status: 500 }, { status: 500 })
    await world.publish(['k'])
    await world.until(
      "select from millrace.attempts where outcome = 'delivered'",
      (rows) => rows.length > round,
    )
    expect((await client.webhooks.list({ problem: 'flaky' })).webhooks).toHaveLength(flaky)
    expect((await client.overview()).troubled).toHaveLength(flaky)
  }
})

it('the overview names whose the lag, the retries and the dead letters are', async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  const client = checkedClient(world.db)
  world.receiver.answer(({ path, body }) => ({
    status: path === '/down' || (path === '/flaky' && String(body) !== '3') ? 500 : 200,
  }))
  await world.webhook({ tenant: 'healthy' })
  await world.webhook({ tenant: 'flaky', path: '/flaky', format: 'raw', maxAttempts: 1 })
  await world.webhook({ tenant: 'down', path: '/down', scheduleMs: [0, 1, 1, 3_600_000] })
  for (const tenant of ['paused', 'paused-and-quiet']) await world.webhook({ tenant, paused: true })
  await world.publishFor(['flaky', 'flaky', 'flaky', 'flaky', 'healthy', 'down', 'paused'], 'k')
  const { stop } = world.start()
  await world.receiver.waitFor(8)
  await stop({ withinMs: 10_000 })

  const late = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const tenant of late) await world.webhook({ tenant })
  await world.publishFor(late)
  await world.sql(
    `update millrace.events set published_at = now() - interval '17 minutes' where tenant = 'f'`,
  )
  const { troubled, oldestWaitingAt, troubledCount, uses } = await client.overview()
  expect(troubled.map(({ problem, tenant }) => `${problem}: ${tenant}`)).toEqual([
    ...['f', 'a', 'b', 'c', 'd'].map((tenant) => `late: ${tenant}`),
    'paused: paused',
    'flaky: flaky',
    'retrying: down',
    'dead: flaky',
  ])
  expect(troubled[0]!.since).toBe(oldestWaitingAt)

  expect({ troubledCount, uses }).toEqual({ troubledCount: 4, uses: { jobs: false, queues: false } })
  for (const [problem, tenants] of [
    ['late', 'f'],
    ['paused', 'paused'],
    ['flaky', 'flaky'],
    ['retrying', 'down'],
    ['dead', 'flaky'],
    ['any', 'down,f,flaky,paused'],
  ] as const) {
    const { webhooks } = await client.webhooks.list({ problem })
    expect(
      webhooks
        .map(({ tenant }) => tenant)
        .toSorted()
        .join(),
      problem,
    ).toBe(tenants)
    for (const tenant of ['a', 'f', 'paused', 'paused-and-quiet', 'flaky', 'down', 'healthy']) {
      const own = await client.webhooks.list({ problem, tenant })
      expect(own.webhooks, `${problem} ${tenant}`).toHaveLength(Number(tenants.split(',').includes(tenant)))
    }
  }
  const { webhooks: named } = await client.webhooks.list({ problem: 'any' })
  expect(Object.fromEntries(named.map(({ tenant, problems }) => [tenant, problems]))).toEqual({
    down: ['failing', 'retrying'],
    f: ['late'],
    flaky: ['flaky', 'dead'],
    paused: ['paused'],
  })
  expect((await client.webhooks.list({ problem: 'dead', tenant: 'flaky' })).webhooks).toMatchObject([
    { problems: ['flaky', 'dead'] },
  ])
  await expect(client.webhooks.list({ problem: 'toString' as 'any' })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
  })
})

it("one customer's trouble hides no other's, and the list has all that the overview counts", async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  const client = checkedClient(world.db)
  for (const tenant of ['quiet', ...Array<string>(11).fill('loud')]) await world.webhook({ tenant })
  for (const [tenant, count, age] of [
    ['quiet', 4, '30 minutes'],
    ['loud', 1_100, '1 minute'],
  ]) {
    const rows = `from millrace.webhooks, generate_series(1, ${count}) n, (select now() - interval '${age}' as at) t where tenant = '${tenant}'`
    await world.sql(`insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome) select id, n, 1, at, 1, 'retry' ${rows};
      insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at, updated_at)
      select id, n, case n % 2 when 0 then 'dead' else 'retrying' end, 1, case n % 2 when 1 then now() end, at ${rows}`)
  }
  const { troubled, troubledCount, capped } = await client.overview()
  expect(troubled.filter(({ tenant }) => tenant === 'quiet').map(({ problem }) => problem)).toEqual([
    'flaky',
    'retrying',
    'dead',
  ])
  expect({ troubledCount, capped }).toEqual({ troubledCount: 12, capped: [] })
  const { next } = await client.webhooks.list({ problem: 'any', limit: 7 })
  expect(await client.webhooks.list({ problem: 'any', cursor: next! })).toMatchObject({
    webhooks: { length: 5 },
    next: null,
  })

  await world.sql(
    `update millrace.webhooks set state = 'disabled', failing_since = case tenant when 'loud' then now() end`,
  )
  expect((await client.overview()).failing[1]).toMatchObject({ tenant: 'quiet' })
})

it('in an outage, a page of the list looks up only its own webhooks, and the pages leave none out', async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  await world.webhook({ tenant: 'healthy' })
  // every hundredth is disabled, and the others take turns with three problems
  await world.sql(`insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
      select 'wh_' || lpad(n::text, 20, '0'), stream_id, n, url, ordering, format, signature,
        case n % 100 when 0 then 'disabled' else 'active' end, 10, 1000, 0 from millrace.webhooks, generate_series(1, 3000) n;
    insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
      select 'wh_' || lpad(n::text, 20, '0'), 1, a, now(), 1, 'retry' from generate_series(3000, 3, -3) n, generate_series(1, 3) a;
    insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at)
      select 'wh_' || lpad(n::text, 20, '0'), 1, case n % 3 when 1 then 'dead' else 'retrying' end, 1, case n % 3 when 2 then now() end
      from generate_series(1, 3000) n where n % 3 > 0;
    analyze millrace.webhooks, millrace.attempts, millrace.deliveries`)
  const cursor = `wh_${'1500'.padStart(20, '0')}`
  for (const [range, expected] of [
    [{ problem: 'any' }, '1501 dead, 1502 retrying, 1503 flaky'],
    [{ problem: 'flaky' }, '1503 flaky, 1506 flaky, 1509 flaky'],
    [{ problem: 'retrying' }, '1502 retrying, 1505 retrying, 1508 retrying'],
    [{ problem: 'dead', failing: true }, '1600 failing,dead, 1900 failing,dead, 2200 failing,dead'],
  ] as const) {
    const { webhooks, next } = await listWebhooks(world.db, { ...range, cursor, limit: 3 })
    expect(webhooks.map(({ tenant, problems }) => `${tenant} ${problems}`).join(', ')).toBe(expected)
    expect(next).toBe(webhooks.at(-1)!.id)
  }
  const { buffers } = await readsOf(world.db, (db) => listWebhooks(db, { problem: 'any', cursor, limit: 3 }))
  expect(buffers).toBeLessThan(1_000)
})
