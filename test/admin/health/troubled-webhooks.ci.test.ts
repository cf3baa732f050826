import { expect, it, onTestFinished } from 'vitest'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'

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
  const { troubled, oldestWaitingAt } = await client.overview()
  expect(troubled.map(({ problem, tenant }) => `${problem}: ${tenant}`)).toEqual([
    ...['f', 'a', 'b', 'c', 'd'].map((tenant) => `late: ${tenant}`),
    'paused: paused',
    'flaky: flaky',
    'retrying: down',
    'dead: flaky',
  ])
  expect(troubled[0]!.since).toBe(oldestWaitingAt)
})
