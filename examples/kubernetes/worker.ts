import { serve } from '@hono/node-server'
import { seconds } from 'millrace/app'
import { app, digest, transcode, welcome } from './millrace.ts'

const pools = { mail: [welcome, digest], video: [transcode] }
const jobs = pools[process.argv[2] as keyof typeof pools]
if (!jobs) throw new Error(`There is no pool named ${process.argv[2]}`)

const graceMs = seconds(Number(process.env.GRACE_SECONDS ?? 25))
process.once('SIGTERM', async () => {
  await app.close({ graceMs })
  process.exit()
})

await app.start({ jobs })
// for the probes
serve({ fetch: app.fetch, port: Number(process.env.PORT) })
