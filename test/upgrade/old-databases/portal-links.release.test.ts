import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { clientOf, portalOf } from '../../app/support/clients.ts'
import { checkOut, startServer } from './support/releases.ts'

const apps = useApps()

it('W21: a server of 0.8.0 and a new one accept the links of both, and the old one shows no URL', async () => {
  const release = checkOut(11)
  onTestFinished(release.remove)
  const env = { DATABASE_URL: apps.url(), MILLRACE_ROOT_KEY: rootKey, MILLRACE_ENCRYPTION_KEY: `e${rootKey}` }
  const server = await startServer(release, 'serve', env)
  onTestFinished(async () => void (await server.stop()))
  const old = (key = rootKey) => createClient({ url: `http://127.0.0.1:${server.port}`, key })
  const tokenOf = ({ url }: { url: string }) => url.split('#token=')[1]
  const [app, tenant, stream] = [apps.create(), 'acme', 'orders']
  const [url, second, third] = ['https://a.example/', 'https://b.example/', 'https://c.example/']
  const options = { stream, user: 'Kim', types: ['invoice.*'] }

  const oldLink = clientOf(app, tokenOf(await old().createPortalLink({ tenant, stream })))
  const { id } = await oldLink.webhooks.create({ stream, url, types: ['sso.login'] })
  await (await portalOf(app, tenant, options)).webhooks.update(id, { url: second })
  const newLink = old(tokenOf(await app.portalLink(tenant, options)))
  expect(await newLink.webhooks.update(id, { url: third })).toMatchObject({ types: ['sso.login'] })
  await expect(old().createPortalLink({ tenant, ...options })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
  })

  expect((await oldLink.webhooks.history(id)).map((entry) => [entry.by.name, entry.url])).toEqual([
    [null, { from: null, to: third }],
    ['Kim', { from: url, to: second }],
    [null, { from: null, to: url }],
  ])
  const read = [await old().stream('millrace.audit').read(), await newLink.webhooks.history(id)]
  expect(JSON.stringify(read)).toMatch(/Kim/)
  expect(JSON.stringify(read)).not.toMatch(/\.example/)
}, 120_000)
