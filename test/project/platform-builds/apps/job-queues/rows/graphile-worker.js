// The rows of docs/choosing/migrate-graphile-worker.md, by their first cell.
import { days, hours } from 'millrace/app'
import { ignoring, movedRetries, movedRuns, moveJobs, runBlock, tryToMove } from '../pages.js'
import * as story from '../stories.js'
import { settled } from '../waiting.js'

const { attempts, atOnce, crashes, duplicates, fail, kept, missed, passes, reaches } = story
const single = { localConcurrency: 1 }
const inHours = (number) => new Date(Date.now() + hours(number))
const inQueue = { work: { concurrency: 3 }, keyed: (queueName) => ({ queueName }) }
const withKey = { job: { keyOrder: false }, keyed: (key) => ({ key }) }
const replacing = { dedupeKey: 'key', dedupeMode: 'replace' }
const whileUnfinished = {
  delayed: 'dropped',
  running: 'dropped',
  retrying: 'dropped',
  succeeded: 'added',
  failed: 'added',
}
/** The waits after the first 11 attempts, in seconds. */
const backoff = Array.from({ length: 11 }, (_, index) => Math.exp(Math.min(index + 1, 10)))

/** The data and the delay of what waits after two sends with these options. */
async function afterTwo(q, { sends }) {
  for (const [index, options] of sends().entries()) await q.send([index], options)
  const waiting = (await q.jobs()).filter(({ state }) => state === 'waiting')
  return waiting.map(({ data, dueAt }) => [data, story.minutesUntil(dueAt)])
}

async function move(q) {
  const to = (name) => ({ to: `${name}@example.com` })
  await q.work(({ to: address }) => (address.startsWith('running') ? q.ended : fail()))
  await reaches(q, await q.send(to('failed'), q.once), 'failed')
  await reaches(q, await q.send(to('running')), 'running')
  await q.send(to('ready'), { priority: -3, queueName: 'acme' })
  await q.send(to('delayed'), { runAt: inHours(2), jobKey: 'stored' })
  await q.send(to('other'), {}, 'other')
  await moveJobs(q, 'graphile-worker')
  const runs = (await movedRuns(q)).map((run) => [run.data.to, run.priority, run.minutes, run.key])
  const left = (await q.jobs()).map(({ data }) => data.to).toSorted()
  const { mail } = await runBlock(q, 'graphile-worker/jobs.js', {})
  await mail.send(to('newer'), { dedupeKey: 'stored', dedupeMode: 'replace' })
  return { runs, left, replaced: (await movedRuns(q)).map(({ data }) => data.to) }
}

async function moveOptions(q) {
  const data = { to: 'a@example.com' }
  await q.send(data, { maxAttempts: 90 })
  const failing = await q.send(data, { maxAttempts: 5 })
  await q.utils.rescheduleJobs([failing], { attempts: 2, runAt: inHours(1) })
  const dryRun = await tryToMove(q, 'graphile-worker', '--dry-run')
  await q.send(data, { flags: ['slow'], runAt: inHours(2) })
  const stopped = await tryToMove(q, 'graphile-worker')
  await moveJobs(q, 'graphile-worker', ...ignoring('flags'))
  return { dryRun, stopped, retries: (await movedRetries(q)).map((retries) => retries.slice(0, 2)) }
}

export const rows = {
  maxAttempts: [
    { story: attempts, gives: 25, graphile: {}, millrace: { job: { backoff: { baseMs: 0 } } } },
    {
      story: attempts,
      gives: 2,
      graphile: { send: { maxAttempts: 2 } },
      millrace: { send: { maxAttempts: 2 } },
    },
  ],
  'the backoff': {
    story: story.waits,
    graphile: { gives: story.exactly(...backoff) },
    millrace: {
      job: { backoff: { baseMs: 5437, factor: Math.E, maxMs: hours(12.3) } },
      gives: backoff.map((wait) => [wait, 2.02 * wait]),
    },
  },
  'a crashed worker': [
    {
      story: crashes,
      graphile: { send: { maxAttempts: 1 }, afterCrash: (q) => q.age(hours(4)), gives: 1 },
      millrace: { job: { maxAttempts: 1, leaseMs: 2000 }, gives: 3 },
    },
    { story: crashes, gives: 1, millrace: { job: { atMostOnce: true, leaseMs: 2000 } } },
  ],
  'a task that returns an array of promises': {
    async story(q, { each }) {
      const calls = []
      async function handle(item) {
        calls.push(item)
        if (item === 2 && calls.filter((one) => one === 2).length === 1) fail()
      }
      await q.send([1, 2, 3])
      await q.work((items, job) => each(items, handle, job))
      await story.finish(q)
      return calls.toSorted()
    },
    gives: [1, 2, 2, 3],
    graphile: { each: (items, handle) => items.map(handle) },
    millrace: {
      each: (items, handle, { step }) =>
        Promise.all(items.map((item) => step.run(`item ${item}`, () => handle(item)))),
    },
  },
  concurrency: [
    { story: atOnce, gives: 1, graphile: {}, millrace: { job: single } },
    {
      story: atOnce,
      graphile: { tasks: ['mail', 'other'], work: { concurrency: 3 }, gives: 3 },
      millrace: { tasks: ['mail', 'other'], job: { localConcurrency: 3 }, gives: 6 },
    },
    { story: atOnce, gives: 3, millrace: { tasks: ['mail', 'other'], limit: { concurrency: 3 } } },
  ],
  queueName: {
    story: passes,
    gives: ['failed', 'delayed', 'retrying'],
    graphile: inQueue,
    millrace: withKey,
  },
  'one queueName for several tasks': {
    story: passes,
    gives: ['failed', 'delayed', 'retrying'],
    graphile: { ...inQueue, task: 'other' },
    millrace: { ...withKey, task: 'other', limit: { keyConcurrency: 1 } },
  },
  priority: {
    story: story.order,
    gives: [2, 1, 0],
    graphile: { priorities: [5, null, -5] },
    millrace: { priorities: [5, null, -5], job: single },
  },
  runAt: {
    story: afterTwo,
    gives: [[[0], 60]],
    graphile: { sends: () => [{ runAt: inHours(1) }] },
    millrace: { sends: () => [{ at: inHours(1) }] },
  },
  'finished jobs': [
    {
      story: kept,
      graphile: { ageMs: 0, gives: ['failed'] },
      millrace: { ageMs: days(6), gives: ['failed', 'succeeded'] },
    },
    { story: kept, gives: ['failed'], millrace: { ageMs: days(8) } },
    { story: kept, gives: [], millrace: { ageMs: days(31) } },
  ],

  jobKey: {
    story: duplicates,
    gives: {
      delayed: 'replaces',
      running: 'added',
      retrying: 'replaces',
      succeeded: 'added',
      failed: 'added',
    },
    graphile: { keyed: (jobKey) => ({ jobKey }) },
    millrace: { keyed: (dedupeKey) => ({ ...replacing, dedupeKey }) },
  },
  "jobKeyMode: 'preserve_run_at'": {
    story: afterTwo,
    graphile: {
      sends: () => [1, 2].map((n) => ({ jobKey: 'key', jobKeyMode: 'preserve_run_at', runAt: inHours(n) })),
      gives: [[[0, 1], 60]],
    },
    millrace: {
      sends: () => [1, 2].map((n) => ({ ...replacing, delayMs: hours(n), maxDelayMs: hours(1) })),
      gives: [[[1], 60]],
    },
  },
  "jobKeyMode: 'unsafe_dedupe'": {
    story: duplicates,
    graphile: {
      keyed: (jobKey) => ({ jobKey, jobKeyMode: 'unsafe_dedupe' }),
      gives: { ...whileUnfinished, failed: 'dropped' },
    },
    millrace: { keyed: (dedupeKey) => ({ dedupeKey, dedupeMode: 'untilDone' }), gives: whileUnfinished },
  },
  'jobKey with an array as payload': {
    story: afterTwo,
    graphile: {
      sends: () => [1, 2].map((n) => ({ jobKey: 'key', runAt: inHours(n) })),
      gives: [[[0, 1], 120]],
    },
    millrace: { sends: () => [1, 2].map((n) => ({ ...replacing, at: inHours(n) })), gives: [[[1], 120]] },
  },
  remove_job: {
    async story(q, { remove }) {
      let count = 0
      await q.send({})
      await remove(q)
      await q.work(() => void count++)
      return settled(() => count, 0)
    },
    gives: 0,
    graphile: { send: { jobKey: 'key' }, remove: (q) => q.sql(`select graphile_worker.remove_job('key')`) },
    millrace: { send: replacing, remove: (q) => q.job.cancel({ dedupeKey: 'key' }) },
  },
  'a line of the crontab': {
    story: missed,
    gives: 0,
    graphile: {},
    millrace: { schedule: { catchUp: 'none' } },
  },
  '?fill, backfillPeriod': {
    story: missed,
    gives: 3,
    graphile: { schedule: '?fill=6h' },
    millrace: { schedule: { catchUp: 'all' } },
  },

  'move-jobs.mjs': [
    {
      story: move,
      gives: {
        runs: [
          ['ready@example.com', -3, 0, 'acme'],
          ['delayed@example.com', 0, 120, null],
        ],
        left: ['failed@example.com', 'other@example.com', 'running@example.com'],
        replaced: ['ready@example.com', 'newer@example.com'],
      },
      graphile: {},
    },
    {
      story: moveOptions,
      gives: {
        dryRun: { code: 0, listed: 2, reasons: [], changes: 0 },
        stopped: { code: 1, listed: 3, reasons: ['flags'], changes: 0 },
        retries: [
          [90, 5],
          [3, 40],
          [25, 5],
        ],
      },
      graphile: {},
    },
  ],
}
