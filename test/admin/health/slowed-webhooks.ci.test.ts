import { expect, it, onTestFinished } from 'vitest'
import { missingRateLimits } from '../../../src/admin/findings/rate-limit-findings.ts'
import { slowdownFindings, slowdowns } from '../../../src/admin/findings/slowdown-findings.ts'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'

const at = (seconds: number): string => `now() + interval '${seconds} seconds'`

async function setUp() {
  const world = await createWorld()
  onTestFinished(() => world.close())
  const set = (tenant: string, columns: string) =>
    world.sql(`update millrace.webhooks set ${columns} where tenant = $1`, [tenant])
  return { world, client: checkedClient(world.db), set }
}

it('a webhook says that it is slowed down, and why', async () => {
  const { world, client, set } = await setUp()
  const refused = `slowdown_ends_at = ${at(50)}, slowed_rate = 2.1`
  const cases = {
    healthy: ['slowed_since = null', null],
    refused: [`${refused}, slowed_until = ${at(5)}`, { cause: 'refused', rate: 2.1, seconds: 170 }],
    requested: [
      `slowdown_ends_at = ${at(-1)}, slowed_rate = 2.1, slowed_until = ${at(30)}`,
      { cause: 'requested', rate: null, seconds: 150 },
    ],
    over: [`slowdown_ends_at = ${at(-1)}, slowed_until = ${at(-1)}`, null],
    recovering: [`slowed_until = ${at(30)}, recovering_until = ${at(30)}`, null],
    paused: [`${refused}, state = 'paused'`, null],
    suspended: [`${refused}, suspended = true`, null],
  } as const
  for (const [tenant, [columns, expected]] of Object.entries(cases)) {
    const { id } = await world.webhook({ tenant })
    await set(tenant, tenant === 'healthy' ? columns : `${columns}, slowed_since = ${at(-120)}`)
    const { slowdown } = await client.webhooks.get(id)
    const found = slowdown && {
      cause: slowdown.cause,
      rate: slowdown.rate,
      seconds: (Date.parse(slowdown.until) - Date.parse(slowdown.since)) / 1000,
    }
    expect(found, tenant).toEqual(expected)
    expect((await client.webhooks.list({ tenant })).webhooks[0]!.slowdown).toEqual(slowdown)
  }
})

it('a webhook needs attention once an untried event has waited five minutes for its slowdown', async () => {
  const { world, client, set } = await setUp()
  const long = `slowed_since = ${at(-330)}`
  const slowed = `${long}, slowdown_ends_at = ${at(60)}`
  const cases = {
    'yes-in-stream': slowed,
    'yes-stored': slowed,
    'yes-requested': `${long}, slowed_until = ${at(60)}`,
    'yes-between': slowed,
    'no-short': `slowed_since = ${at(-200)}, slowdown_ends_at = ${at(60)}`,
    'no-over': `${long}, slowdown_ends_at = ${at(-11)}`,
    'no-recovering': `${long}, slowed_until = ${at(60)}, recovering_until = ${at(60)}`,
    'no-paused': `${slowed}, state = 'paused'`,
    'no-young': slowed,
    'no-young-stored': slowed,
    'no-tried': slowed,
    'no-dead': slowed,
  }
  const tenants = Object.keys(cases)
  for (const tenant of tenants) await world.webhook({ tenant })
  await world.publishFor(tenants)
  await world.sql(`update millrace.events set published_at = ${at(-330)} + case when tenant like 'no-young%' then interval '2 minutes' else '0' end;
    insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts)
    select w.id, e."offset", 'k', d.state, d.attempts
    from (values ('yes-stored', 'blocked', 0), ('no-young-stored', 'blocked', 0), ('no-tried', 'retrying', 1), ('no-dead', 'dead', 0))
      d (tenant, state, attempts)
    join millrace.webhooks w using (tenant) join millrace.events e using (tenant)`)
  for (const [tenant, columns] of Object.entries(cases)) await set(tenant, columns)
  await set('yes-between', `slowdown_ends_at = now()`)

  const expected = tenants.filter((tenant) => tenant.startsWith('yes'))
  const [{ troubled }, { webhooks }, findings] = await Promise.all([
    client.overview(),
    client.webhooks.list({ problem: 'slowed' }),
    slowdowns(world.db),
  ])
  const named = troubled.filter(({ problem }) => problem === 'slowed')
  expect(named.map(({ tenant }) => tenant)).toEqual(expected)
  expect(webhooks.map(({ tenant }) => tenant).toSorted()).toEqual(expected.toSorted())
  expect(named[0]!.since).toBe(webhooks.find(({ id }) => id === named[0]!.id)!.slowdown!.since)
  expect(findings).toEqual([
    { level: 'warn', topic: 'progress', text: expect.stringMatching(/of yes-stored since .*`rateLimit`/) },
  ])
  expect(slowdownFindings(troubled)).toEqual(findings)
  for (const problem of ['slowed', 'any'] as const)
    expect((await client.webhooks.list({ problem, tenant: 'yes-stored' })).webhooks).toHaveLength(1)

  await world.sql('update millrace.webhooks set slowed_since = null')
  expect(await slowdowns(world.db)).toEqual([])
})

it("a delivery's next request is its early try, but not before the end of a wait", async () => {
  const { world, client, set } = await setUp()
  const { id } = await world.webhook({ tenant: 'acme' })
  await world.publishFor(['acme'])
  const [early, wait, planned, later] = [1, 2, 3, 4].map((day) => `2100-01-0${day}T00:00:00.000Z`)
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at, planned_at)
      select $1, "offset", 'retrying', 1, $2, $3 from millrace.events where tenant = 'acme'`,
    [id, early, planned],
  )
  const read = async () => (await client.webhooks.deliveries(id)).deliveries[0]!.trouble
  expect(await read()).toMatchObject({ dueAt: planned, nextRequestAt: early })
  for (const until of [wait, later]) {
    await set('acme', `slowed_until = '${until}'`)
    expect(await read()).toMatchObject({ dueAt: planned, nextRequestAt: until })
  }
  await world.sql(`update millrace.deliveries set state = 'dead'`)
  expect(await read()).toMatchObject({ dueAt: null, nextRequestAt: null })
})

it('doctor advises a rate limit to a webhook that has none, and keeps getting 429s', async () => {
  const { world, set } = await setUp()
  const cases: Record<string, [status: number, minutesAgo: number[], columns?: string]> = {
    refused: [429, [1, 20]],
    'one-burst': [429, [1, 2]],
    over: [429, [15, 20]],
    yesterday: [429, [1, 1_500]],
    down: [503, [1, 20]],
    limited: [429, [1, 20], 'rate_limit = 5'],
    paused: [429, [1, 20], `state = 'paused'`],
    chat: [429, [1, 20], `url = 'https://hooks.slack.com/#hidden', sealed_auth = 'sealed'`],
  }
  for (const [tenant, [status, minutesAgo, columns]] of Object.entries(cases)) {
    const { id } = await world.webhook({ tenant })
    await world.sql(
      `insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome, status)
        select $1, n, 1, now() - ago * interval '1 minute', 5, 'retry', $2 from unnest($3::int[]) ago, generate_series(1, 10) n`,
      [id, status, minutesAgo],
    )
    if (columns) await set(tenant, columns)
  }
  expect(await missingRateLimits(world.db)).toEqual([
    {
      level: 'warn',
      topic: 'progress',
      text: expect.stringMatching(/429: webhook \S+ of refused\. .*`rateLimit`/),
    },
  ])
  await world.sql('delete from millrace.attempts where "offset" = 1')
  expect(await missingRateLimits(world.db)).toEqual([])
})
