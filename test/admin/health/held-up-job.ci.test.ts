import { expect, it } from 'vitest'
import { readStuck } from '../../../src/admin/health/stuck.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'

const start = usePlatform()

it('O2: a job is named with the index that refuses the run for an event, and goes on after the advice', async () => {
  let runs = 0
  const platform = await start({
    queue: {},
    app: (app) => void app.job('mail', { on: app.stream('orders').on() }, () => void runs++),
  })
  const { sql, store } = platform
  await platform.cron()
  await sql(`create index by_order on millrace.messages ((data ->> 'orderId'))`)
  await store.stream('orders').publish({ type: 'made', data: { orderId: '\ud83d' } })
  await platform.advance(200_000)
  const { stuck: found, stalled } = await readOverview(store.db)
  expect(found).toMatchObject([{ kind: 'job', name: 'mail', needs: 'write' }])
  expect(found[0]!.summary).toMatch(/^has started no runs for new events .* the index by_order on messages$/)
  expect(stalled.oldest).toMatchObject([{ name: 'mail', cause: 'error' }])

  await sql('drop index millrace.by_order')
  await sql(found[0]!.advice.split('`')[1]!)
  await platform.cron()
  await platform.advance(5_000)
  expect([runs, await readStuck(store.db)]).toEqual([1, []])
})
