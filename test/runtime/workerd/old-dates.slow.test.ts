import { expect, it, onTestFinished } from 'vitest'
import { startApiServer } from '../../support/api-server.ts'
import { overNeon } from '../../support/database-routes.ts'
import { startWorkerd } from './support/workerd.ts'

// Before 2024-11-11, workerd throws if the options of `fetch` have `cache`.
it.each([
  { compatibilityDate: '2021-11-03', compatibilityFlags: [] },
  { compatibilityDate: '2024-09-23', compatibilityFlags: ['nodejs_compat'] },
])('a Worker as of $compatibilityDate publishes and reads over HTTP', async (options) => {
  const api = await startApiServer()
  onTestFinished(() => api.close())
  const workerd = await startWorkerd({
    entry: 'test/runtime/workerd/support/publishing-worker.ts',
    bindings: { ...(await overNeon(api.databaseUrl)), API_URL: api.url, API_KEY: api.rootKey },
    options,
  })
  onTestFinished(() => workerd.close())

  for (const count of [1, 2, 3]) {
    const response = await workerd.fetch(new Request('http://shop.example/'))
    expect(await response.text()).toBe(JSON.stringify([count, count, count]))
  }
})
