// An app with a format, which only serves its API. It sends its port to its parent.
import { defineApp } from '../src/app/entries/node-app.ts'
import { startHttp } from '../src/runtime/node/start-http.ts'

const [databaseUrl, key] = process.argv.slice(2) as [string, string]
const app = defineApp({
  databaseUrl,
  basePath: '',
  env: { MILLRACE_ROOT_KEY: key, MILLRACE_ENCRYPTION_KEY: key },
})
app.stream('events', { formats: { legacy: ({ event }) => ({ body: event.dataText }) } })
const { port } = await startHttp(app, { port: 0, hostname: '127.0.0.1' })
process.on('disconnect', () => process.exit())
process.send!(port)
