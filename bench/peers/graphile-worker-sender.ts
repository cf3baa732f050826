// A worker that looks up the endpoint of each job, and posts its event.
import { run } from 'graphile-worker'
import { logger, presetOf } from './graphile-worker-app.ts'
import { postEvent, type Endpoint, type Event } from './post-event.ts'

await run({
  logger,
  preset: presetOf(process.env.DATABASE_URL, process.env.VARIANT),
  taskList: {
    async webhook(payload, { job, query }) {
      const event = payload as Event
      const { rows } = await query<Endpoint>('select * from endpoints where tenant = $1', [event.tenant])
      await postEvent(job.id, event, rows[0]!)
    },
  },
})
console.log('Delivering')
