// Sends a pg-boss job for each event. An idempotency key becomes the job's id.
import { PgBoss } from 'pg-boss'
import { serveQueueRoute } from './queue-route.ts'

serveQueueRoute(async () => {
  const boss = await new PgBoss(process.env.DATABASE_URL!).start()
  await boss.createQueue('webhook', { notify: process.env.VARIANT === 'notify' })
  return {
    query: (text, values) => boss.getDb().executeSql(text, values),
    send: (event, id) => boss.send('webhook', event, id ? { id } : {}),
  }
})
