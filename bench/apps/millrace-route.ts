// The HTTP API, mounted in a Hono app.
import { Hono } from 'hono'
import { createApp } from 'millrace/http'
import { openDatabase, openSealer, targetPolicyOf } from 'millrace/node'
import { createSystemPorts } from 'millrace/ports'
import { readSettings } from 'millrace/settings'
import { serveRoute } from './route.ts'

serveRoute(async (endpoints) => {
  const ports = createSystemPorts()
  const { log } = ports
  const settings = readSettings(process.env)
  const rootKey = settings.rootKey!
  const { db } = await openDatabase(settings, { log, applicationName: 'millrace' })
  const api = createApp({
    db,
    rootKey,
    sealer: await openSealer(settings, log),
    targetPolicy: targetPolicyOf(settings),
    ports,
  })
  const app = new Hono().route('/', api)

  async function create(path: string, fields: object): Promise<{ key: string }> {
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
    const response = await app.request(path, { method: 'POST', headers, body: JSON.stringify(fields) })
    if (!response.ok) throw new Error(await response.text())
    return (await response.json()) as { key: string }
  }
  for (const endpoint of endpoints) await create('/v1/webhooks', { stream: 'events', ...endpoint })
  const { key } = await create('/v1/keys', { name: 'bench', scopes: ['publish'] })
  return { app, key }
})
