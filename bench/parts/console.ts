// P80: how fast the console's pages about jobs answer, with a long history.
//
// It times the requests of the overview and of the pages of a job, a run and an event, through `app.fetch`, with the
// database on the same machine. The runs are loaded with SQL, and have all ended within a day. 100,000 have failed,
// each with an error of its own, and 20,000 more are retrying. The tables were last vacuumed and analyzed while they
// were empty.
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Part, Sample } from '../harness/case.ts'
import type { Base } from '../harness/lab.ts'

const rootKey = 'the-root-key-of-this-bench'
const smallJobs = Array.from({ length: 9 }, (_, n) => `small-${n}`)

/**
 * All runs have ended within a day, and nine in ten are of one job. In the last tenth of the day, every other run has
 * failed, each with an error of its own, and a fortieth as many are still retrying. The statistics are of empty tables.
 */
async function fill({ pool }: Base, runs: number): Promise<void> {
  const tables = ['runs', 'messages', 'dead_letters', 'run_events'].map((name) => `millrace.${name}`)
  for (const table of tables) await pool.query(`alter table ${table} set (autovacuum_enabled = off)`)
  await pool.query(`vacuum analyze`)
  const error = `format('order %s of customer cus_%s: the carrier answered 503 Service Unavailable', id, md5(id::text))`
  const carried =
    'priority, attempts, max_attempts, lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, data'
  await pool.query(`
    update millrace.queues set created_at = now() - interval '9 days';
    insert into millrace.runs (id, queue_id, state, error, sent_at, started_at, ended_at, attempts, data)
      select id, q.ids[case when id % 10 = 9 then 2 + id / 10 % 9 else 1 end], case when failed then 'failed' else 'succeeded' end,
        case when failed then ${error} end, at, at - interval '70 ms', at, 1, '{"order": 1}'
      from (select array_agg(id order by name) as ids from millrace.queues) q, generate_series(1, ${runs}) id, lateral (
        select now() - (${runs} - id) * interval '23 hours' / ${runs} as at, id > ${runs * 0.9} and id % 2 = 0 as failed) t;
    insert into millrace.dead_letters (id, queue_id, ${carried}, died_at, reason)
      select id, queue_id, 0, 1, 1, 30000, 1000, 60000, 2, sent_at, data, ended_at, error from millrace.runs where state = 'failed';
    insert into millrace.messages (id, queue_id, state, due_at, ${carried}, headers, last_error)
      select id, (select id from millrace.queues where name = 'busy'), 'delayed', now() + interval '1 hour' + id % 1000 * interval '1 s',
        0, 3, 25, 30000, 1000, 60000, 2, now(), '{"order": 1}', '{"millrace-checked": "1"}', ${error}
      from generate_series(${runs + 1}, ${runs * 1.01}) id;
    insert into millrace.run_events (run_id, stream_id, "offset", data)
      select id, (select id from millrace.streams where name = 'orders'), id, 'null' from generate_series(1, ${runs}, 10) id`)
}

function requestsOf(runs: number): Record<string, string[]> {
  const spans = (path: string): string[] => ['hour', 'day'].map((span) => `${path}?span=${span}`)
  return {
    overview: ['/overview', ...spans('/activity')],
    jobs: ['/jobs?limit=50'],
    job: [
      '/jobs/busy',
      '/queues/busy',
      '/jobs/busy/failures',
      ...spans('/jobs/busy/activity'),
      ...spans('/jobs/small-0/activity'),
      ...['', '&state=failed', '&state=queued'].map((state) => `/runs?job=busy&limit=50${state}`),
    ],
    run: ['', '/steps', '/attempts', '/logs', '/output'].map((part) => `/jobs/busy/runs/${runs}${part}`),
    event: ['/runs?stream=orders&offset=1'],
  }
}

/** For each page, the time of its slowest request. */
async function measure(app: App, runs: number): Promise<Sample> {
  const sample: Sample = {}
  for (const [page, paths] of Object.entries(requestsOf(runs)))
    for (const path of paths) {
      const request = new Request(`http://app.test/millrace/v1${path}`, {
        headers: { authorization: `Bearer ${rootKey}` },
      })
      const start = performance.now()
      const response = await app.fetch(request)
      const text = await response.text()
      if (!response.ok) throw new Error(`${path}: ${text}`)
      sample[page] = Math.max(sample[page] ?? 0, performance.now() - start)
    }
  return { slowest: Math.max(...Object.values(sample)), ...sample }
}

export const consolePart: Part = {
  name: 'console',
  async open(lab, { quick }) {
    const runs = quick ? 2_000 : 2_000_000
    const base = await lab.openBase('console')
    const app = defineApp({ env: { DATABASE_URL: base.url, MILLRACE_ROOT_KEY: rootKey } })
    app.job('busy', { on: app.stream('orders').on('placed') }, () => {})
    for (const name of smallJobs) app.job(name, {}, () => {})
    await runtimeOf(app).ready()
    await fill(base, runs)
    await measure(app, runs)
    return {
      cases: [
        {
          id: 'console',
          title: `the slowest request of the console's pages about jobs, with ${runs.toLocaleString('en')} finished runs`,
          units: Object.fromEntries(
            ['slowest', ...Object.keys(requestsOf(runs))].map((page) => [page, 'ms']),
          ),
          contestants: [{ name: 'Millrace', measure: () => measure(app, runs) }],
        },
      ],
      async close() {
        await app.close()
        await base.close()
      },
    }
  },
}
