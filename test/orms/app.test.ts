import { expect, it, onTestFinished } from 'vitest'
import { runtimeOf } from '../../src/app/runtime.ts'
import { useApps } from '../app/support/apps.ts'
import { startReceiver } from '../support/receiver.ts'
import { orms } from './support/orms.ts'

const apps = useApps()

it("Q3: a serverless app stays alive until it has delivered what an ORM's transaction published", async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const orm = orms.Kysely!(apps.url())
  onTestFinished(() => orm.close())
  const app = apps.create()
  const orders = app.stream('orders')
  await app.store.webhooks.create({ stream: 'orders', url: receiver.url })
  const { env } = runtimeOf(app).open()
  const work: Promise<unknown>[] = []
  runtimeOf(app).setHost(() => ({ env, waitUntil: (promise) => void work.push(promise) }))

  await orm.transaction((tx) => orders.publish({ type: 'made', data: 1 }, { tx }))
  await Promise.all(work)

  expect(receiver.requests).toHaveLength(1)
})
