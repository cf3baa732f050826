import { expect, it } from 'vitest'
import { apiOf, setUpShop } from '../package/support/shop.ts'
import { build, deployShop, expectShopToWorkOnVercel, linkedProject } from './support/vercel/project.ts'

it('W1, Q2: SvelteKit on Vercel has webhooks, jobs, a cron and the console after `millrace init`', async () => {
  const cwd = await linkedProject('vercel-sveltekit', 'sveltekit-1')
  const shop = await setUpShop(cwd, '.env', 'src/lib/server/millrace.js')
  // the adapter warns of crons without a route, and of imports that it can't find
  expect(await build(shop)).not.toMatch(/cron tasks|node_modules\/millrace/)
  const deployment = await deployShop(shop)
  expect(await (await fetch(`${deployment.origin}/api/health`)).text()).toBe('up')

  // this path isn't that of the private function, so it reaches the public one
  const headers = { 'ce-type': 'com.vercel.queue.v2beta', 'content-type': 'application/json' }
  const wake = await fetch(`${deployment.origin}/millrace/%77akes`, { method: 'POST', headers, body: '{}' })
  expect(wake.status).toBe(404)
  await expectShopToWorkOnVercel(shop, deployment)

  // SvelteKit refuses a write that could be a form, also one without a body
  const { webhooks } = apiOf(shop, deployment.origin)
  const { id } = await webhooks.create({ stream: 'events', tenant: 'acme', url: 'http://127.0.0.1:9/' })
  await webhooks.delete(id)
})
