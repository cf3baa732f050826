// The rows of docs/choosing/migrate-bullmq.md, by their first cell.
import { once } from 'node:events'
import {
  DelayedError,
  FlowProducer,
  QueueEvents,
  RateLimitError,
  UnrecoverableError,
  WaitingChildrenError,
  Worker,
} from 'bullmq'
import { days, giveUp, hours, minutes, retryAfter, snooze } from 'millrace/app'
import { ignoring, movedKeys, movedRetries, movedRuns, moveJobs, runBlock, tryToMove } from '../pages.js'
import * as story from '../stories.js'
import { settled, until } from '../waiting.js'

const { attempts, atOnce, crashes, duplicates, fail, finish, firesIn, jobOf, kept, order, reaches } = story
const { exactly, upToTwice, waits, whileUnfinished } = story
const both = (side) => ({ bullmq: side, bull: side })
const delay = minutes(10)
const single = { localConcurrency: 1 }
const throwing = (error) => () => Promise.reject(error)
const untilDone = { keyed: (dedupeKey) => ({ dedupeKey, dedupeMode: 'untilDone' }) }
const inMode = (dedupeMode) => (dedupeKey) => ({ dedupeKey, dedupeMode })
const replaced = {
  delayed: 'replaces',
  running: 'added',
  retrying: 'replaces',
  succeeded: 'added',
  failed: 'added',
}
const always = { ...whileUnfinished, succeeded: 'dropped', failed: 'dropped' }

/** What waiting for a success and for a failure gives. */
const results = (wait) => async (q) => {
  await q.work(({ fails }) => (fails ? fail() : 42))
  const ids = [await q.send({}), await q.send({ fails: true }, q.once)]
  return Promise.all(ids.map((id) => wait(q, id).catch((error) => error.code ?? error.message)))
}
const millraceResults = { story: results((q, id) => q.job.result(id)), gives: [42, 'RUN_FAILED'] }

/** How many attempts three jobs get under a limit of two. The first fails once. */
async function limited(q, { gives }) {
  let count = 0
  for (let n = 0; n < 3; n++) await q.send({})
  await q.work(() => (++count === 1 ? fail() : undefined))
  return settled(() => count, gives)
}

/** A payment with one attempt is postponed while the fee is above 10. The fee starts at 40, and falls with each check. */
async function paysBelowCeiling(q, { postpone }) {
  const seen = { checks: 0, paidAt: [] }
  const id = await q.send({}, q.once)
  await q.work(async (_, job) => {
    const fee = 40 - seen.checks++
    if (fee > 10) await postpone(job)
    seen.paidAt.push(fee)
  })
  await finish(q)
  return { ...seen, state: (await jobOf(q, id)).state }
}

/** Which of two jobs with one attempt call a service that asks the first to wait, and the states of both. */
async function toldToWait(q, { wait, gives }) {
  const calls = []
  for (const n of [1, 2]) await q.send({ n }, q.once)
  await q.work(async ({ n }, job) => {
    calls.push(n)
    if (n === 1) await wait(q, job)
  })
  const read = async () => ({ calls, states: (await q.jobs()).map(({ state }) => state).toSorted() })
  return settled(read, gives)
}

/** What a parent does that prepares something, starts a child, and returns the child's result. */
async function waitsForChild(q, { parent, gives }) {
  const seen = []
  await q.send({}, q.once)
  await q.work(async ({ n }, job) => {
    if (n) return 2 * n
    seen.push(await parent(q, job, () => void seen.push('prepared')))
  })
  return settled(() => seen, gives)
}

/** Whether a cron of each second has more than two jobs, three seconds after its first one began to hang. */
async function pilesUp(q, { gives }) {
  let startedAt
  await q.schedule('* * * * * *')
  await q.work(() => ((startedAt ??= Date.now()), q.ended))
  await until(() => Date.now() > startedAt + 3000)
  return settled(async () => (await q.jobs()).length > 2, gives)
}

/** The parent's result or state, if its children double 1 and 2, or if the child for 2 `fails`. */
const flow = {
  async bullmq(q, { fails, opts, gives }) {
    const children = [1, 2].map((n) => ({ name: 'child', queueName: 'mail', data: { n }, opts }))
    const { job } = await new FlowProducer(q.shared).add({
      name: 'parent',
      queueName: 'mail',
      data: {},
      children,
    })
    await q.work(async ({ n }, own) =>
      n ? (fails === n ? fail() : 2 * n) : Object.values(await own.getChildrenValues()).toSorted(),
    )
    return settled(async () => (await q.queue.getJob(job.id)).returnvalue ?? job.getState(), gives)
  },
  async millrace(q, { fails, allSettled = false, gives }) {
    const id = await q.send({})
    await q.work(async ({ n }, { step }) => {
      if (n) return fails === n ? fail() : 2 * n
      const values = await step.callMany('children', q.other, [{ n: 1 }, { n: 2 }], {
        allSettled,
        maxAttempts: 1,
      })
      return allSettled ? values.flatMap(({ value }) => value ?? []) : values
    })
    return settled(() => q.job.get(id).then((run) => run.result ?? run.state), gives)
  },
}

/** Of 30 jobs with two names, how many of each run at once. The invoices are sent last, with the better priority. */
async function wholeQueue(q, { open, gives }) {
  const running = { welcome: 0, invoice: 0 }
  const { send, start } = await open(q, (name) => (running[name]++, q.ended))
  for (let n = 0; n < 24; n++) await send('welcome', { to: 'a@example.com' }, 2)
  for (let order = 0; order < 6; order++) await send('invoice', { order }, 1)
  await start()
  return settled(() => running, gives)
}

/** The counts with a job in each state, after "run now" for two of them, and after "clear". */
async function adminPage(q, { open }) {
  const page = await open(q)
  let isBroken = true
  await q.work(({ holds }) => (holds ? q.ended : isBroken ? fail() : undefined))
  const failed = [await q.send({}, q.once), await q.send({}, q.once)]
  await finish(q)
  const retrying = await q.send({}, q.twice)
  await until(async () => (await jobOf(q, retrying)).dueAt > Date.now() + delay)
  isBroken = false
  const delayed = [await q.send({}, q.later), await q.send({}, q.later)]
  const before = await page.counts()
  for (const id of [failed[0], retrying, delayed[0]]) {
    await (id === delayed[0] ? q.promote(id) : page.retry(id))
    await reaches(q, id, 'succeeded')
  }
  await reaches(q, await q.send({ holds: true }), 'running')
  await q.send({})
  const between = await page.counts()
  await page.clear()
  return [before, between, await page.counts()].map(({ waiting, delayed: later, active, failed: dead }) => [
    waiting,
    later,
    active,
    dead,
  ])
}

const printedAdminPage = async (q) => ({
  ...(await runBlock(q, 'admin.js', { app: q.app, mail: q.job, pool: q.pool })),
  retry: (id) => q.job.retry(id),
})

/** What "run now" does to a run that sleeps in a step, and what is left and counted after "clear". */
async function adminLimits(q) {
  const page = await printedAdminPage(q)
  let hasWoken = false
  await q.work(async ({ sleeps }, { step }) => {
    await (sleeps ? step.sleep('nap', hours(1)) : fail())
    hasWoken = true
  })
  const [sleeping, failed] = [await q.send({ sleeps: true }), await q.send({}, q.once)]
  await q.send({}, q.later)
  const sleeps = () => until(async () => (await q.job.get(sleeping)).state === 'waiting')
  await Promise.all([sleeps(), reaches(q, failed, 'failed')])
  await page.retry(sleeping)
  await q.promote(sleeping)
  await sleeps()
  await page.clear()
  const states = (await q.jobs()).map(({ state }) => state).toSorted()
  const { delayed } = await page.counts()
  return { hasWoken, states, delayed, isRetried: await page.retry(failed) }
}

/** A parent whose child has failed waits like any job, and only fails when a worker takes it. */
async function addDoomedParent(q) {
  const children = [{ name: 'child', queueName: 'other', opts: { failParentOnFailure: true } }]
  await new FlowProducer(q.shared).add({ name: 'invoice', queueName: 'mail', data: { order: 5 }, children })
  const worker = new Worker('other', fail, q.shared)
  await once(worker, 'failed')
  await worker.close()
}

async function move(q) {
  const invoice = (order, options) => q.queue.add('invoice', { order }, options)
  const first = await invoice(1)
  await invoice(2, { priority: 2_000_000, jobId: 'two', removeOnComplete: true })
  const postponed = await invoice(3, { delay: minutes(5) })
  await postponed.changeDelay(hours(2))
  await q.queue.upsertJobScheduler('nightly', { pattern: '0 0 1 1 *' })
  const child = { name: 'child', queueName: 'mail' }
  await new FlowProducer(q.shared).add({ name: 'parent', queueName: 'mail', children: [child] })
  await addDoomedParent(q)
  // the schema rejects this one
  const wrong = await invoice('four', { delay: hours(3) })
  const ran = []
  const { app, mail } = await runBlock(q, 'bullmq/jobs.js', {
    sendInvoice: ({ order }) => void ran.push(order),
  })
  // as if the script had crashed before it removed this job
  await mail.send({ name: 'invoice', data: first.data }, { dedupeKey: `mail:${first.id}` })
  const flags = ignoring('priority', 'removeOnComplete')
  const { stderr } = await moveJobs(q, 'bullmq', ...flags).catch((error) => error)
  const rejected = {
    isNamed: stderr.includes(`Job ${wrong.id} can't move`),
    pauses: await q.queue.isPaused(),
  }
  await wrong.updateData({ order: 4 })
  await moveJobs(q, 'bullmq', ...flags)
  const runs = (await movedRuns(q)).map((run) => [
    run.data.data.order,
    run.priority,
    run.minutes,
    run.attempts,
  ])
  const isCancelled = await mail.cancel({ dedupeKey: `mail:${postponed.id}` })
  await app.start()
  await mail.result({ dedupeKey: 'two' })
  const again = await mail.send(
    { name: 'invoice', data: { order: 2 } },
    { dedupeKey: 'two', dedupeMode: 'untilDone' },
  )
  const left = (await q.queue.getJobs()).map(({ name }) => name).toSorted()
  return {
    rejected,
    runs,
    isCancelled,
    isDuplicate: again.duplicate,
    ran: await settled(() => ran.toSorted(), [1, 2, 2]),
    left,
    isPaused: await q.queue.isPaused(),
  }
}

/** Jobs with options of their own, of which one has failed once. Then the run with 90 attempts fails 89 times. */
async function moveOptions(q) {
  const invoice = (order, options) => q.queue.add('invoice', { order }, options)
  const later = (minute) => ({ delay: hours(1) + minutes(minute) })
  const failing = await invoice(2, { attempts: 5, backoff: { type: 'exponential', delay } })
  const worker = await q.work(fail)
  await until(async () => (await jobOf(q, failing.id)).dueAt > Date.now())
  await worker.close()
  await invoice(1, { attempts: 90 })
  await invoice(3, { ...later(3), attempts: 2, backoff: 5000, deduplication: { id: 'three' } })
  const expired = await invoice(4, { ...later(4), deduplication: { id: 'shared', ttl: hours(1) } })
  await q.queue.removeDeduplicationKey('shared')
  await invoice(5, {
    ...later(5),
    timestamp: expired.timestamp + 1,
    deduplication: { id: 'shared', ttl: hours(1) },
  })
  const dryRun = await tryToMove(q, 'bullmq', '--dry-run')
  await invoice(6, { ...later(6), lifo: true, backoff: { type: 'own' }, removeOnFail: 0, keepLogs: 3 })
  const tooMany = await invoice(7, { attempts: 1001 })
  const stopped = await tryToMove(q, 'bullmq')
  let starts = 0
  const { app, mail } = await runBlock(q, 'bullmq/jobs.js', {
    sendInvoice: () => (++starts < 90 ? fail() : undefined),
  })
  const pauses = [
    await q.queue.isPaused(),
    (await q.sql('select from millrace.queues where paused')).length > 0,
  ]
  await tooMany.remove()
  await moveJobs(q, 'bullmq', ...ignoring('lifo', 'backoff', 'removeOnFail', 'keepLogs'))
  const moved = { retries: await movedRetries(q), keys: await movedKeys(q) }
  await app.start()
  await mail.result({ dedupeKey: 'mail:2' })
  return { dryRun, stopped, pauses, ...moved, starts }
}

export const rows = {
  'no attempts': [
    { story: attempts, gives: 1, ...both({}), millrace: { job: { maxAttempts: 1 } } },
    { story: attempts, gives: 25, millrace: { job: { backoff: { baseMs: 0 } } } },
  ],
  'no backoff': {
    story: waits,
    gives: exactly(0, 0),
    ...both({ send: { attempts: 3 } }),
    millrace: { job: { backoff: { baseMs: 0 } } },
  },
  'no concurrency': [
    { story: atOnce, gives: 1, ...both({}), millrace: { job: single } },
    { story: atOnce, gives: 10, millrace: {} },
  ],
  // the test runs in Tokyo's time zone
  'no tz': [
    {
      story: firesIn,
      gives: true,
      bullmq: { offset: 9 },
      millrace: { offset: 9, schedule: { timeZone: 'Asia/Tokyo' } },
    },
    { story: firesIn, gives: true, millrace: { offset: 0 } },
  ],
  'no removeOnComplete': [
    {
      story: kept,
      gives: ['failed', 'succeeded'],
      bullmq: { ageMs: days(8) },
      millrace: { ageMs: days(8), job: { retainFinishedMs: days(365) } },
    },
    { story: kept, gives: ['failed'], millrace: { ageMs: days(8) } },
    { story: kept, gives: [], millrace: { ageMs: days(31) } },
  ],

  'attempts: 3': {
    async story(q) {
      const seen = []
      await q.send({})
      await q.work((_, job) => fail(seen.push(job.attemptsMade ?? job.attempt)))
      await finish(q)
      return seen
    },
    ...both({ send: { attempts: 3 }, gives: [0, 1, 2] }),
    millrace: { job: { maxAttempts: 3 }, gives: [1, 2, 3] },
  },
  "backoff: { type: 'exponential', delay }": {
    story: waits,
    bullmq: {
      send: { attempts: 4, backoff: { type: 'exponential', delay } },
      gives: exactly(600, 1200, 2400),
    },
    millrace: {
      send: { backoff: { baseMs: 2 * delay } },
      gives: upToTwice(600, 1200, 2400),
    },
  },
  "backoff: { type: 'fixed', delay }": {
    story: waits,
    ...both({ send: { attempts: 4, backoff: { type: 'fixed', delay } }, gives: exactly(600, 600, 600) }),
    millrace: { send: { backoff: { baseMs: 2 * delay, factor: 1 } }, gives: upToTwice(600, 600, 600) },
  },
  'backoff: { type, delay, jitter }': {
    story: waits,
    gives: upToTwice(300, 600),
    bullmq: { send: { attempts: 3, backoff: { type: 'exponential', delay, jitter: 0.5 } } },
    millrace: { send: { backoff: { baseMs: delay } } },
  },
  backoffStrategy: {
    story: waits,
    gives: exactly(600),
    bullmq: {
      send: { attempts: 2, backoff: { type: 'own' } },
      work: { settings: { backoffStrategy: () => delay } },
    },
    millrace: { throws: throwing(retryAfter(delay, 'busy')) },
  },
  UnrecoverableError: {
    story: attempts,
    gives: 1,
    bullmq: { send: { attempts: 3 }, throws: throwing(new UnrecoverableError()) },
    millrace: { throws: throwing(giveUp('gone')) },
  },
  'moveToDelayed, DelayedError': [
    {
      story: paysBelowCeiling,
      gives: { checks: 31, paidAt: [10], state: 'succeeded' },
      bullmq: {
        async postpone(job) {
          await job.moveToDelayed(Date.now() + delay, job.token)
          throw new DelayedError()
        },
      },
      millrace: { postpone: throwing(snooze(delay)) },
    },
    {
      story: paysBelowCeiling,
      gives: { checks: 2, paidAt: [39], state: 'succeeded' },
      millrace: { postpone: ({ step }) => step.sleep('later', 200) },
    },
    {
      story: attempts,
      gives: 2,
      millrace: { job: { maxAttempts: 2 }, throws: throwing(retryAfter(1, 'later')) },
    },
  ],
  "on('failed')": {
    async story(q, { calls, gives }) {
      await q.send({}, q.twice)
      const worker = await q.work(fail)
      worker?.on('failed', () => calls.push('each'))
      await finish(q)
      return settled(() => calls.toSorted(), gives)
    },
    bullmq: { calls: [], gives: ['each', 'each'] },
    millrace: ((calls) => ({
      calls,
      app: { around: (_, next) => next().catch(() => fail(calls.push('each'))) },
      job: { onFailure: () => void calls.push('last') },
      gives: ['each', 'each', 'last'],
    }))([]),
  },
  lockDuration: {
    async story(q) {
      const id = await q.send({})
      await q.work(() => q.ended)
      await reaches(q, id, 'running')
      return Math.round((await q.leaseLeftMs(id)) / delay)
    },
    gives: 6,
    bullmq: { work: { lockDuration: hours(1) } },
    millrace: { job: { leaseMs: hours(1) } },
  },
  'maxStalledCount: 1, the default': {
    story: crashes,
    bullmq: { work: { lockDuration: 2000 }, gives: 2 },
    millrace: { job: { maxAttempts: 1, leaseMs: 2000 }, gives: 3 },
  },
  'maxStalledCount: 0': {
    story: crashes,
    gives: 1,
    bullmq: { work: { lockDuration: 2000, maxStalledCount: 0 } },
    millrace: { job: { atMostOnce: true, leaseMs: 2000 } },
  },

  'jobId with removeOnComplete: true, removeOnFail: true': {
    story: duplicates,
    gives: whileUnfinished,
    ...both({ keyed: (jobId) => ({ jobId, removeOnComplete: true, removeOnFail: true }) }),
    millrace: untilDone,
  },
  'jobId with only removeOnComplete: true': {
    story: duplicates,
    gives: whileUnfinished,
    ...both({
      keyed: (jobId) => ({ jobId, removeOnComplete: true }),
      gives: { ...whileUnfinished, failed: 'dropped' },
    }),
    millrace: untilDone,
  },
  'jobId of a job that is kept': {
    story: duplicates,
    ...both({ keyed: (jobId) => ({ jobId }), gives: always }),
    millrace: {
      keyed: (dedupeKey) => ({ dedupeKey, dedupeWindowMs: days(30) }),
      gives: { ...always, cancelled: 'dropped' },
    },
  },
  'remove, then add with the same jobId': [
    {
      story: duplicates,
      bullmq: {
        keyed: (jobId) => ({ jobId }),
        before: (q, jobId) => q.queue.remove(jobId),
        gives: { ...replaced, running: 'dropped' },
      },
      millrace: { keyed: (dedupeKey) => ({ dedupeKey }), again: inMode('replace'), gives: replaced },
    },
    { story: duplicates, gives: replaced, millrace: { keyed: inMode('replace') } },
    {
      story: duplicates,
      gives: { delayed: 'dropped', succeeded: 'dropped', failed: 'dropped' },
      millrace: { keyed: inMode('window'), before: (q, dedupeKey) => q.job.cancel({ dedupeKey }) },
    },
  ],
  'deduplication: { id }': {
    story: duplicates,
    gives: whileUnfinished,
    bullmq: { keyed: (id) => ({ deduplication: { id } }) },
    millrace: untilDone,
  },
  'deduplication: { id, ttl }': [
    {
      story: duplicates,
      gives: { delayed: 'dropped', succeeded: 'dropped', failed: 'dropped' },
      bullmq: { keyed: (id) => ({ deduplication: { id, ttl: hours(1) } }) },
      millrace: { keyed: (dedupeKey) => ({ dedupeKey, dedupeWindowMs: hours(1) }) },
    },
    {
      story: duplicates,
      bullmq: {
        keyed: (id) => ({ deduplication: { id, ttl: 1 } }),
        gives: { retrying: 'added', succeeded: 'added' },
      },
      millrace: {
        keyed: (dedupeKey) => ({ dedupeKey, dedupeWindowMs: 1 }),
        gives: { retrying: 'dropped', succeeded: 'added' },
      },
    },
  ],
  'deduplication: { id, ttl, extend, replace }': {
    story: duplicates,
    bullmq: {
      keyed: (id) => ({ deduplication: { id, ttl: hours(1), extend: true, replace: true } }),
      gives: { delayed: 'replaces', running: 'dropped' },
    },
    millrace: {
      keyed: (dedupeKey) => ({ dedupeKey, dedupeMode: 'debounce' }),
      gives: { delayed: 'replaces', running: 'added' },
    },
  },
  'deduplication: { id, reschedule }': {
    async story(q, { after }) {
      for (const n of [1, 2]) await q.send({ n }, after(hours(n)))
      const waiting = (await q.jobs()).filter(({ state }) => state === 'waiting')
      return waiting.map(({ data, dueAt }) => [data.n, story.minutesUntil(dueAt)])
    },
    bullmq: {
      after: (ms) => ({ delay: ms, deduplication: { id: 'key', reschedule: true } }),
      gives: [[1, 120]],
    },
    millrace: { after: (delayMs) => ({ delayMs, ...inMode('debounce')('key') }), gives: [[2, 120]] },
  },
  'deduplication: { id, keepLastIfActive }': {
    story: duplicates,
    bullmq: {
      keyed: (id) => ({ deduplication: { id, keepLastIfActive: true } }),
      gives: { delayed: 'dropped', running: 'added' },
    },
    millrace: {
      keyed: (key) => ({ key, ...inMode('debounce')(key) }),
      gives: { delayed: 'replaces', running: 'added' },
    },
  },

  'Worker with several job names': {
    story: wholeQueue,
    gives: { welcome: 4, invoice: 6 },
    bullmq: {
      work: { concurrency: 10 },
      open: (q, run) => ({
        send: (name, data, priority) => q.queue.add(name, data, { priority }),
        start: () => q.work((_, { name }) => run(name)),
      }),
    },
    millrace: {
      async open(q, run) {
        const handlers = { sendWelcome: () => run('welcome'), sendInvoice: () => run('invoice') }
        const { app, mail } = await runBlock(q, 'bullmq/jobs.js', handlers)
        return {
          send: (name, data, priority) => mail.send({ name, data }, { priority }),
          start: () => app.start(),
        }
      },
    },
  },
  concurrency: {
    story: atOnce,
    gives: 6,
    ...both({ processes: 2, work: { concurrency: 3 } }),
    millrace: { processes: 2, job: { localConcurrency: 3 } },
  },
  setGlobalConcurrency: {
    story: atOnce,
    gives: 3,
    bullmq: { processes: 2, globalConcurrency: 3, work: { concurrency: 10 } },
    millrace: { processes: 2, job: { concurrency: 3 } },
  },
  'a queue for each customer': {
    async story(q, { keyed, gives }) {
      const ran = []
      await q.send({ name: 'delayed' }, { ...keyed, ...q.later })
      await q.send({ name: 'retrying' }, { ...keyed, ...q.twice })
      await q.send({ name: 'first' }, keyed)
      await q.send({ name: 'second' }, keyed)
      await q.work(({ name }) => (ran.push(name), name === 'retrying' ? fail() : q.ended))
      return settled(() => ran, gives)
    },
    gives: ['retrying', 'first'],
    bullmq: {},
    millrace: { job: { keyOrder: false }, keyed: { key: 'acme' } },
  },
  'limiter: { max, duration }': [
    {
      story: limited,
      bullmq: { send: { attempts: 2 }, work: { limiter: { max: 2, duration: hours(1) } }, gives: 2 },
      millrace: { job: { rateLimit: { starts: 2, perMs: hours(1) }, backoff: { baseMs: 0 } }, gives: 3 },
    },
    { story: limited, gives: 1, millrace: { job: { rateLimit: 0.001, backoff: { baseMs: 0 } } } },
  ],
  setGlobalRateLimit: {
    story: limited,
    bullmq: { send: { attempts: 2 }, globalRateLimit: [2, hours(1)], gives: 2 },
    millrace: { job: { rateLimit: { starts: 2, perMs: hours(1) }, backoff: { baseMs: 0 } }, gives: 3 },
  },
  'worker.rateLimit, RateLimitError': {
    story: toldToWait,
    bullmq: {
      work: { limiter: { max: 100, duration: 1000 } },
      async wait(q) {
        await q.queue.rateLimit(hours(1))
        throw new RateLimitError()
      },
      gives: { calls: [1], states: ['waiting', 'waiting'] },
    },
    millrace: {
      job: single,
      wait: throwing(snooze(hours(1))),
      gives: { calls: [1, 2], states: ['succeeded', 'waiting'] },
    },
  },
  priority: {
    story: order,
    gives: [2, 1, 3, 0],
    bullmq: { priorities: [9, 1, null, 1] },
    millrace: { priorities: [9, 1, null, 1], job: single },
  },
  'priority above 32,767': {
    story: order,
    bullmq: { priorities: [2_000_000, 32_768], gives: [1, 0] },
    bull: { priorities: [1_800_000_000_000, 32_768], gives: [1, 0] },
    millrace: { priorities: [32_768], gives: 'INVALID_INPUT' },
  },
  delay: {
    story: story.delay,
    gives: 60,
    ...both({ send: { delay: hours(1) } }),
    millrace: { send: { delayMs: hours(1) } },
  },
  'queue.pause()': {
    async story(q, { pause, resume }) {
      let count = 0
      await q.send({})
      await pause(q.queue)
      await q.work(() => void count++)
      const paused = await settled(() => count, 0)
      await resume(q.queue)
      return [paused, await until(() => count)]
    },
    gives: [0, 1],
    ...both({ pause: (queue) => queue.pause(), resume: (queue) => queue.resume() }),
    millrace: {
      pause: (queue) => queue.configure({ paused: true }),
      resume: (queue) => queue.configure({ paused: false }),
    },
  },

  waitUntilFinished: {
    bullmq: {
      story: results(async (q, id) => {
        const events = new QueueEvents('mail', q.shared)
        await events.waitUntilReady()
        await finish(q)
        return (await q.queue.getJob(id)).waitUntilFinished(events).finally(() => events.close())
      }),
      gives: [42, 'no'],
    },
    millrace: millraceResults,
  },
  promote: {
    async story(q) {
      let count = 0
      await q.work(() => (++count === 1 ? fail() : undefined))
      const id = await q.send({}, { ...q.later, ...q.twice })
      await q.promote(id)
      await until(() => count === 1)
      await reaches(q, id, 'waiting')
      await q.promote(id)
      await reaches(q, id, 'succeeded')
      return count
    },
    gives: 2,
    ...both({}),
    millrace: {},
  },
  'changeDelay, updateData': {
    async story(q, { change }) {
      const id = await q.send({ n: 1 }, q.later)
      await change(q.queue, id)
      const { data, dueAt } = await jobOf(q, id)
      return [data, story.minutesUntil(dueAt)]
    },
    gives: [{ n: 2 }, 120],
    bullmq: {
      async change(queue, id) {
        const job = await queue.getJob(id)
        await Promise.all([job.changeDelay(hours(2)), job.updateData({ n: 2 })])
      },
    },
    millrace: { change: (queue, id) => queue.update(id, { delayMs: hours(2), data: { n: 2 } }) },
  },
  remove: {
    story: story.cancels,
    ...both({ gives: ['delayed'] }),
    millrace: { gives: ['delayed', 'running'] },
  },
  'getJob of a job that has been removed': {
    async story(q, { look }) {
      const id = await q.send({})
      await q.work(() => {})
      await finish(q)
      return look(q, id)
    },
    bullmq: {
      send: { removeOnComplete: true },
      look: async (q, id) => (await q.queue.getJob(id)) ?? 'none',
      gives: 'none',
    },
    millrace: {
      look: async ({ job, queue }, id) => [
        (await job.get(id)).state,
        await queue.update(id, { delayMs: 0 }),
        await job.cancel(id),
      ],
      gives: ['succeeded', false, false],
    },
  },
  retry: {
    async story(q, { retry }) {
      let count = 0
      const id = await q.send({}, q.twice)
      await q.work(() => fail(count++))
      await finish(q)
      await retry(q, id)
      await finish(q)
      return count
    },
    bullmq: { retry: async (q, id) => (await q.queue.getJob(id)).retry(), gives: 3 },
    millrace: { retry: (q, id) => q.job.retry(id), gives: 4 },
  },
  'getJobCounts, drain, clean': [
    {
      story: adminPage,
      gives: [
        [0, 3, 0, 2],
        [1, 1, 1, 1],
        [0, 0, 1, 0],
      ],
      bullmq: {
        open: ({ queue }) => ({
          counts: () => queue.getJobCounts(),
          async retry(id) {
            const job = await queue.getJob(id)
            await ((await job.isFailed()) ? job.retry() : job.promote())
          },
          clear: () => Promise.all([queue.drain(true), queue.clean(0, 0, 'failed')]),
        }),
      },
      millrace: { job: { concurrency: 1 }, open: printedAdminPage },
    },
    {
      story: adminLimits,
      gives: { hasWoken: false, states: ['cancelled', 'failed', 'waiting'], delayed: 1, isRetried: false },
      millrace: {},
    },
  ],
  'removeOnComplete: { age }': {
    story: kept,
    bullmq: { ageMs: hours(2), send: { removeOnComplete: { age: 3600 } }, gives: ['failed'] },
    millrace: { ageMs: hours(2), job: { retainFinishedMs: hours(1) }, gives: [] },
  },

  'upsertJobScheduler with pattern, tz': [
    {
      story: firesIn,
      gives: true,
      bullmq: { offset: 4, schedule: { tz: 'Asia/Dubai' } },
      millrace: { offset: 4, schedule: { timeZone: 'Asia/Dubai' } },
    },
    { story: story.missed, gives: 1, bullmq: { schedule: { tz: 'UTC' } }, millrace: {} },
  ],
  'upsertJobScheduler with every': {
    async story(q, { gives }) {
      let count = 0
      await q.schedule()
      await q.work(() => void count++)
      return settled(() => count, gives)
    },
    bullmq: { schedule: { every: days(300) }, gives: 1 },
    millrace: { schedule: { everyMs: days(300) }, gives: 0 },
  },
  'a scheduler whose jobs are slow': [
    { story: pilesUp, gives: false, bullmq: {}, millrace: { job: { ...single, overlap: 'skip' } } },
    { story: pilesUp, gives: true, millrace: { job: single } },
  ],
  'FlowProducer, getChildrenValues': {
    gives: [2, 4],
    bullmq: { story: flow.bullmq },
    millrace: { story: flow.millrace },
  },
  'a child that fails': [
    {
      gives: 'failed',
      bullmq: { story: flow.bullmq, fails: 2, opts: { failParentOnFailure: true } },
      millrace: { story: flow.millrace, fails: 2 },
    },
    { gives: 'waiting-children', bullmq: { story: flow.bullmq, fails: 2 } },
  ],
  moveToWaitingChildren: {
    story: waitsForChild,
    gives: ['prepared', 42],
    bullmq: {
      async parent(q, job, prepare) {
        if (!job.data.isPrepared) {
          prepare()
          await q.queue.add('child', { n: 21 }, { parent: { id: job.id, queue: job.queueQualifiedName } })
          await job.updateData({ isPrepared: true })
        }
        if (await job.moveToWaitingChildren(job.token)) throw new WaitingChildrenError()
        return Object.values(await job.getChildrenValues())[0]
      },
    },
    millrace: {
      async parent(q, { step }, prepare) {
        await step.run('prepare', prepare)
        return step.call('child', q.other, { n: 21 })
      },
    },
  },
  'ignoreDependencyOnFailure, removeDependencyOnFailure': [
    {
      gives: [2],
      bullmq: { story: flow.bullmq, fails: 2, opts: { ignoreDependencyOnFailure: true } },
      millrace: { story: flow.millrace, fails: 2, allSettled: true },
    },
    { gives: [2], bullmq: { story: flow.bullmq, fails: 2, opts: { removeDependencyOnFailure: true } } },
  ],

  'finished()': {
    bull: { story: results(async (q, id) => (await q.queue.getJob(id)).finished()), gives: [42, 'no'] },
    millrace: millraceResults,
  },
  timeout: {
    story: story.hangs,
    gives: 2,
    bull: { send: { timeout: 500, attempts: 2 } },
    millrace: { job: { timeoutMs: 500, maxAttempts: 2 } },
  },
  'repeat: { cron, tz }': {
    story: firesIn,
    gives: true,
    bull: { offset: 4, schedule: { tz: 'Asia/Dubai' } },
    millrace: { offset: 4, schedule: { timeZone: 'Asia/Dubai' } },
  },
  'jobs with and without priority': {
    story: order,
    gives: [2, 1, 0],
    bull: { priorities: [null, 9, 1] },
    millrace: { priorities: [null, 9, 1], job: { ...single, priority: 32_767 } },
  },
  'process(name, 2, …) for three names': {
    story: atOnce,
    gives: 6,
    bull: { work: { names: ['mail', 'b', 'c'], concurrency: 2 } },
    millrace: { job: { localConcurrency: 6 } },
  },
  "backoff: { type: 'exponential' }": {
    story: waits,
    bull: {
      send: { attempts: 4, backoff: { type: 'exponential', delay } },
      gives: exactly(600, 1800, 4200),
    },
    millrace: {
      send: { backoff: { baseMs: 2 * delay, factor: 3 } },
      gives: upToTwice(600, 1800, 5400),
    },
  },

  'move-jobs.mjs': [
    {
      story: move,
      gives: {
        rejected: { isNamed: true, pauses: false },
        runs: [
          [1, 0, 0, 1],
          [2, 32_767, 0, 1],
          [3, 0, 120, 1],
          [4, 0, 180, 1],
        ],
        isCancelled: true,
        isDuplicate: false,
        ran: [1, 2, 2],
        left: ['child', 'invoice', 'nightly', 'parent'],
        isPaused: false,
      },
      bullmq: { moves: true },
    },
    {
      story: moveOptions,
      gives: {
        dryRun: { code: 0, listed: 5, reasons: [], changes: 0 },
        stopped: {
          code: 1,
          listed: 6,
          reasons: ['backoff', 'keepLogs', 'lifo', 'maxAttempts', 'removeOnFail'],
          changes: 0,
        },
        pauses: [false, false],
        retries: [
          [90, 0, 1],
          [4, 2400, 2],
          [2, 10, 1],
          [1, 0, 1],
          [1, 0, 1],
          [1, 0, 1],
        ],
        keys: ['mail:2', 'mail:1', 'three', 'mail:4', 'shared', 'mail:6'],
        starts: 90,
      },
      bullmq: { moves: true },
    },
  ],
}
