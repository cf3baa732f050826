// An app whose customers ask for exports, with its HTTP API on a free port. Its argument is the file of a release's library.
import { pathToFileURL } from 'node:url'
import { startHttp } from '../../../../src/runtime/node/start-http.ts'
import type { Library } from './releases.ts'

const { defineApp } = (await import(pathToFileURL(process.argv[2]!).href)) as Library
const app = defineApp({ basePath: '' })
const events = app.stream('events')
app.job('export', {}, async ({ data, tenant, step }) => {
  if (String(data).startsWith('waits')) await step.waitFor('go')
  await step.transaction('announce', async (tx) => {
    await events.publish({ type: 'export.done', data: `exported ${String(data)}`, tenant }, { tx })
  })
})
await app.start()
const http = await startHttp({ fetch: (request) => app.fetch(request) }, { port: 0, hostname: '127.0.0.1' })
process.once('SIGTERM', () => void app.close().then(() => process.exit()))
process.stdout.write(`${JSON.stringify({ port: http.port })} is open\n`)
