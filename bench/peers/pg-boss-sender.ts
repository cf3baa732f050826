// A worker that looks up the endpoints of a batch, and posts each event.
import { PgBoss, type Job } from 'pg-boss'
import { working } from './pg-boss-app.ts'
import { postEvent, type Endpoint, type Event } from './post-event.ts'

const useListenNotify = process.env.VARIANT === 'notify'
// a notification wakes every worker, so ten would fetch ten times for one job
const options = useListenNotify ? { ...working, localConcurrency: 1 } : working
const boss = await new PgBoss({ connectionString: process.env.DATABASE_URL, useListenNotify }).start()
await boss.work('webhook', options, async (jobs: Job<Event>[]) => {
  const tenants = jobs.map(({ data }) => data.tenant)
  const { rows } = await boss.getDb().executeSql('select * from endpoints where tenant = any ($1)', [tenants])
  const endpoints = new Map((rows as Endpoint[]).map((one) => [one.tenant, one]))
  await Promise.all(jobs.map((job) => postEvent(job.id, job.data, endpoints.get(job.data.tenant)!)))
})
console.log('Delivering')
