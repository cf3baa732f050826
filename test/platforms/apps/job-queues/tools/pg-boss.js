import { PgBoss } from 'pg-boss'
import PgBoss9 from 'pg-boss-9'

const states = {
  created: 'waiting',
  retry: 'waiting',
  active: 'running',
  completed: 'succeeded',
  expired: 'failed',
}

const everySecond = {
  superviseIntervalSeconds: 1,
  monitorIntervalSeconds: 1,
  maintenanceIntervalSeconds: 1,
  cronMonitorIntervalSeconds: 1,
  cronWorkerIntervalSeconds: 1,
}

export async function open(side, { tool, url, sql }) {
  const is9 = tool === 'boss9'
  const column = (name) => (is9 ? name.replace('_', '') : name)
  const boss = new (is9 ? PgBoss9 : PgBoss)({ connectionString: url, max: 3, ...everySecond })
  await boss.on('error', () => {}).start()
  if (side.queue?.deadLetter) await boss.createQueue(side.queue.deadLetter)
  if (!is9) await boss.createQueue('mail', side.queue)
  return {
    boss,
    later: { startAfter: 3600 },
    once: { retryLimit: 0 },
    twice: { retryLimit: 1, retryDelay: 3600 },
    send: (data, options) => boss.send('mail', data, { ...side.send, ...options }),
    work: (handler) =>
      is9
        ? boss.work('mail', { newJobCheckInterval: 200, ...side.work }, async (job) => handler(job.data, job))
        : boss.work('mail', { pollingIntervalSeconds: 0.5, ...side.work }, (jobs) =>
            Promise.all(jobs.map((job) => handler(job.data, job))),
          ),
    async jobs() {
      const rows = await sql(
        `select id, data, state, ${column('start_after')} as due from pgboss.job where name = 'mail'`,
      )
      return rows.map((row) => ({ ...row, state: states[row.state] ?? row.state, dueAt: row.due.getTime() }))
    },
    promote: (id) => sql(`update pgboss.job set ${column('start_after')} = now() where id = $1`, [id]),
    cancel: (id) => (is9 ? boss.cancel(id) : boss.cancel('mail', id)),
    age: (ms) =>
      sql(
        `update pgboss.job set completed_on = completed_on - $1::interval, keep_until = keep_until - $1::interval`,
        [`${ms} ms`],
      ),
    async schedule(cron, since) {
      await boss.schedule('mail', cron, {}, side.schedule)
      if (since === undefined) return
      await sql('update pgboss.schedule set created_on = $1', [since])
      await sql('update pgboss.version set cron_on = $1', [since])
    },
    close: () => boss.stop({ graceful: false, destroy: true }),
  }
}
