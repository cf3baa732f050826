// The rows of docs/choosing/migrate-pg-boss.md, by their first cell. `boss` is the newest version, and `boss9` version 9.
import { days, hours, minutes, seconds } from 'millrace/app'
import { ignoring, movedKeys, movedRetries, movedRuns, moveJobs, runBlock, tryToMove } from '../pages.js'
import * as story from '../stories.js'
import { settled, until } from '../waiting.js'

const { attempts, atOnce, crashes, duplicates, fail, finish, firesIn, kept, missed, order, passes, reaches } =
  story
const { exactly, upToTwice, waits, whileUnfinished } = story
const both = (side) => ({ boss: side, boss9: side })
const single = { localConcurrency: 1 }
const bySingletonKey = (singletonKey) => ({ singletonKey })
const withPolicy = (policy) => ({ queue: { policy }, work: { localConcurrency: 3 }, keyed: bySingletonKey })
const inMode = (dedupeMode) => ({ keyed: (dedupeKey) => ({ dedupeKey, dedupeMode }) })
const whileWaiting = { delayed: 'dropped', running: 'added', retrying: 'added', succeeded: 'added' }
const debounced = { ...whileWaiting, delayed: 'replaces' }
const unlessRunning = ['failed', 'delayed', 'retrying']
const stately = {
  job: { keyOrder: false },
  keyed: (key) => ({ key, dedupeKey: key, dedupeMode: 'debounce' }),
}
/** So long that no test crosses from one slot to the next. */
const slotSeconds = 1e9
const throttled = { keyed: (singletonKey) => ({ singletonKey, singletonSeconds: slotSeconds }) }
const atMostOnce = { job: { atMostOnce: true, leaseMs: 2000 } }

/** What a hook hears of a success and of a job that fails twice. `listen` gives it to pg-boss. */
const hooked = (heard, side) => ({
  ...side,
  async story(q, { gives }) {
    await side.listen?.(q.boss)
    await q.send({ n: 1 })
    await q.send({ n: 2 }, q.twice)
    await q.work(({ n }) => (n === 2 ? fail() : undefined))
    await finish(q)
    return settled(() => heard.toSorted(), gives)
  },
})
const withHook = (sideOf, heard = []) =>
  hooked(
    heard,
    sideOf((n) => void heard.push(n)),
  )

/** Whether a job that nobody has started for 15 days still runs. */
async function runsLate(q, { gives }) {
  let hasRun = false
  await q.send({})
  await q.age(days(15))
  await q.boss?.supervise()
  if (q.boss) await until(async () => (await q.jobs()).length === 0)
  await q.work(() => void (hasRun = true))
  return settled(() => hasRun, gives)
}

async function move(q) {
  const to = (name) => ({ to: `${name}@example.com` })
  await q.work(({ to: address }) => (address.startsWith('running') ? q.ended : fail()))
  const retrying = await q.send(to('retrying'), q.twice)
  await until(async () => (await story.jobOf(q, retrying)).dueAt > Date.now() + minutes(30))
  await reaches(q, await q.send(to('running')), 'running')
  await q.send(to('urgent'), { priority: 100_000 })
  const stored = await q.send(to('delayed'), { startAfter: 7200, priority: -1 })
  if (q.tool === 'boss')
    await q.boss.flow([
      { ref: 'first', name: 'mail', data: to('flow') },
      { ref: 'second', name: 'mail', data: to('flow'), dependsOn: ['first'] },
    ])
  await moveJobs(q, 'pg-boss', ...ignoring('priority', 'retryLimit'))
  await moveJobs(q, 'pg-boss')
  const runs = (await movedRuns(q)).map((run) => [run.data.to, run.priority, run.minutes, run.attempts])
  const left = (await q.jobs()).map(({ data }) => data.to).toSorted()
  const { mail } = await runBlock(q, 'pg-boss/jobs.js', {})
  // the id has to outlast the window of its dedupe key
  await q.sql('delete from millrace.dedupe_keys')
  return { runs, left, isCancelled: await mail.cancel({ dedupeKey: stored }) }
}
const moved = (attempts) => ({
  runs: [
    ['retrying@example.com', 0, 60, 1],
    ['urgent@example.com', -32_767, 0, attempts],
    ['delayed@example.com', 1, 120, attempts],
  ],
  left: ['running@example.com'],
  isCancelled: true,
})

/** Jobs whose options a run can have, and then one with the `others`. */
async function moveOptions(q, { others, gives }) {
  const send = (options) => q.send({ to: 'a@example.com' }, { retryLimit: 2, ...options })
  await send({ retryLimit: 89, singletonKey: 'own' })
  await send({ retryLimit: 5, retryBackoff: true, singletonKey: 'second' })
  await send({ retryDelay: 30, singletonKey: 'third' })
  const dryRun = await tryToMove(q, 'pg-boss', '--dry-run')
  await send({ retryLimit: 0, singletonKey: 'last', singletonSeconds: 60, expireInSeconds: 60, ...others })
  const stopped = await tryToMove(q, 'pg-boss')
  await moveJobs(q, 'pg-boss', ...ignoring(...gives.stopped.reasons))
  const keys = (await movedKeys(q)).slice(0, 3)
  return { dryRun, stopped, retries: await movedRetries(q), keys }
}
const movedOptions = (...reasons) => ({
  dryRun: { code: 0, listed: 3, reasons: [], changes: 0 },
  stopped: {
    code: 1,
    listed: 4,
    reasons: ['expireInSeconds', 'retentionSeconds', 'retryLimit', 'singletonSeconds', ...reasons].toSorted(),
    changes: 0,
  },
  retries: [
    [90, 0, 1],
    [6, 2, 2],
    [3, 60, 1],
    [1, 0, 1],
  ],
  keys: ['own', 'second', 'third'],
})

/** The `key` and the lease of a moved run, and whether a send in the mode `debounce` replaces it. */
async function movePolicy(q) {
  const { mail } = await runBlock(q, 'pg-boss/jobs.js', {})
  await q.send({ to: 'old@example.com' })
  await moveJobs(q, 'pg-boss')
  const [{ key, lease_ms }] = await q.sql(
    'select key, lease_ms from millrace.job_runs r join (select id, lease_ms from millrace.messages) m using (id)',
  )
  await mail.send({ to: 'new@example.com' }, { dedupeKey: 'mail', dedupeMode: 'debounce' })
  return [key, lease_ms, (await movedRuns(q)).length === 1]
}

export const rows = {
  'no retryLimit, no retryDelay': [
    { story: attempts, gives: 3, boss: {}, millrace: { job: { maxAttempts: 3, backoff: { baseMs: 0 } } } },
    { story: waits, gives: exactly(0), boss: {}, millrace: { job: { backoff: { baseMs: 0 } } } },
  ],
  'no expireInSeconds': [
    {
      async story(q) {
        await q.send({})
        return (await q.boss.fetch('mail'))[0].expireInSeconds
      },
      gives: 15 * 60,
      boss: {},
    },
    { story: story.hangs, gives: 1, millrace: {} },
  ],
  'no localConcurrency': { story: atOnce, gives: 1, ...both({}), millrace: { job: single } },
  'no missed': [
    { story: missed, gives: 0, ...both({}), millrace: { schedule: { catchUp: 'none' } } },
    { story: missed, gives: 1, boss: { schedule: { missed: 'once' } }, millrace: {} },
  ],

  'retryLimit: 4': {
    story: attempts,
    gives: 5,
    ...both({ send: { retryLimit: 4 } }),
    millrace: { job: { maxAttempts: 5 } },
  },
  'retryLimit: 0': {
    story: crashes,
    gives: 1,
    boss: { send: { retryLimit: 0, expireInSeconds: 2 } },
    millrace: atMostOnce,
  },
  retryDelay: {
    story: waits,
    gives: exactly(600, 600),
    ...both({ send: { retryLimit: 2, retryDelay: 600 } }),
    millrace: {
      job: { backoff: { baseMs: seconds(1200), factor: 1 } },
      gives: upToTwice(600, 600),
    },
  },
  'retryBackoff with retryDelay': {
    story: waits,
    gives: upToTwice(600, 1200, 2400),
    ...both({ send: { retryLimit: 3, retryDelay: 600, retryBackoff: true } }),
    millrace: { job: { backoff: { baseMs: seconds(1200) } } },
  },
  'retryBackoff alone': {
    story: waits,
    gives: upToTwice(1, 2, 4),
    ...both({ send: { retryLimit: 3, retryBackoff: true } }),
    millrace: { job: { backoff: { baseMs: seconds(2) } } },
  },
  retryDelayMax: {
    story: waits,
    boss: {
      send: { retryLimit: 3, retryDelay: 600, retryBackoff: true, retryDelayMax: 1200 },
      gives: [[600, 1200], ...exactly(1200, 1200)],
    },
    millrace: {
      job: { backoff: { baseMs: seconds(1200), maxMs: seconds(2400) } },
      gives: upToTwice(600, 1200, 1200),
    },
  },
  expireInSeconds: {
    story: story.hangs,
    gives: 2,
    ...both({ send: { expireInSeconds: 2, retryLimit: 1 } }),
    millrace: { job: { timeoutMs: seconds(2), maxAttempts: 2 } },
  },
  deadLetter: {
    gives: [2],
    boss: withHook((hear) => ({
      queue: { deadLetter: 'dead' },
      listen: (boss) => boss.work('dead', async ([job]) => hear(job.data.n)),
    })),
    millrace: withHook((hear) => ({ job: { onFailure: ({ data }) => hear(data.n) } })),
  },
  transactional: {
    async story(q, { work }) {
      let count = 0
      await q.sql('create table public.ledger (attempt integer)')
      await q.send({})
      await work(q, async (execute) => {
        await execute(`insert into public.ledger values (${++count})`)
        if (count === 1) fail()
      })
      await finish(q)
      return q.sql('select attempt from public.ledger')
    },
    gives: [{ attempt: 2 }],
    boss: {
      work: (q, write) =>
        q.boss.work('mail', { transactional: true }, (_, db) => write((text) => db.executeSql(text))),
    },
    millrace: {
      work: (q, write) =>
        q.work((_, { step }) => step.transaction('write', (tx) => write((text) => tx.execute(text)))),
    },
  },

  'singletonKey alone': {
    story: duplicates,
    gives: { delayed: 'added', running: 'added' },
    boss: { keyed: bySingletonKey },
    millrace: { keyed: () => ({}) },
  },
  'singletonSeconds, sendThrottled': {
    story: duplicates,
    gives: { delayed: 'dropped', succeeded: 'dropped', failed: 'dropped', cancelled: 'added' },
    boss: throttled,
    millrace: {
      keyed: (dedupeKey) => ({ dedupeKey, dedupeWindowMs: days(30) }),
      gives: { delayed: 'dropped', succeeded: 'dropped', failed: 'dropped', cancelled: 'dropped' },
    },
  },
  'sendDebounced, singletonNextSlot': {
    async story(q, { debounce }) {
      for (const n of [1, 2, 3]) await debounce(q, { n })
      const waiting = (await q.jobs()).filter(({ state }) => state === 'waiting')
      return waiting.map(({ data, dueAt }) => [data.n, dueAt > Date.now() ? 'later' : 'now']).toSorted()
    },
    ...both({
      debounce: (q, data) => q.boss.sendDebounced('mail', data, {}, slotSeconds, 'key'),
      gives: [
        [1, 'now'],
        [2, 'later'],
      ],
    }),
    millrace: {
      debounce: (q, data) =>
        q.send(data, { dedupeKey: 'key', dedupeMode: 'debounce', delayMs: hours(12), maxDelayMs: hours(12) }),
      gives: [[3, 'later']],
    },
  },
  "policy: 'exclusive'": {
    story: duplicates,
    gives: whileUnfinished,
    boss: withPolicy('exclusive'),
    millrace: inMode('untilDone'),
  },
  "policy: 'short'": {
    story: duplicates,
    boss: { ...withPolicy('short'), gives: whileWaiting },
    millrace: { ...inMode('debounce'), gives: debounced },
  },
  "policy: 'singleton'": {
    story: passes,
    gives: unlessRunning,
    boss: withPolicy('singleton'),
    millrace: { job: { keyOrder: false }, keyed: (key) => ({ key }) },
  },
  "policy: 'stately'": [
    {
      story: duplicates,
      boss: { ...withPolicy('stately'), gives: whileWaiting },
      millrace: { ...stately, gives: debounced },
    },
    {
      story: passes,
      boss: { ...withPolicy('stately'), gives: ['failed', 'retrying'] },
      millrace: { ...stately, gives: unlessRunning },
    },
  ],
  "policy: 'key_strict_fifo'": {
    story: passes,
    boss: { ...withPolicy('key_strict_fifo'), gives: ['delayed'] },
    millrace: { keyed: (key) => ({ key }), gives: ['failed'] },
  },

  'priority: 5': {
    story: order,
    gives: [2, 1, 0],
    ...both({ priorities: [-1, null, 5] }),
    millrace: { priorities: [1, null, -5], job: single },
  },
  'priority beyond ±32,767': {
    story: order,
    ...both({ priorities: [40_000, 2_000_000_000], gives: [1, 0] }),
    millrace: { priorities: [-40_000], gives: 'INVALID_INPUT' },
  },
  'startAfter: 600': {
    story: story.delay,
    gives: 10,
    ...both({ send: { startAfter: 600 } }),
    millrace: { send: { delayMs: seconds(600) } },
  },
  localConcurrency: {
    story: atOnce,
    gives: 6,
    boss: { processes: 2, work: { localConcurrency: 3 } },
    millrace: { processes: 2, job: { localConcurrency: 3 } },
  },
  batchSize: {
    async story(q) {
      for (const fails of [false, true, false]) await q.send({ fails }, q.once)
      await q.work(({ fails }) => (fails ? fail() : undefined))
      await finish(q)
      return (await q.jobs()).filter(({ state }) => state === 'failed').length
    },
    boss: { work: { batchSize: 3 }, gives: 3 },
    millrace: { job: { localConcurrency: 3 }, gives: 1 },
  },
  'group, groupConcurrency': {
    story: atOnce,
    gives: 2,
    boss: { send: { group: { id: 'acme' } }, work: { batchSize: 5, groupConcurrency: 2 } },
    millrace: { send: { key: 'acme' }, job: { keyConcurrency: 2 } },
  },
  'schedule, tz': [
    { story: firesIn, gives: true, ...both({ offset: 0 }), millrace: { offset: 0 } },
    {
      story: firesIn,
      gives: true,
      ...both({ offset: 4, schedule: { tz: 'Asia/Dubai' } }),
      millrace: { offset: 4, schedule: { timeZone: 'Asia/Dubai' } },
    },
  ],
  cancel: { story: story.cancels, gives: ['delayed', 'running'], ...both({}), millrace: {} },
  deleteAfterSeconds: [
    { story: kept, gives: [], boss: { ageMs: days(7.1) }, millrace: { ageMs: days(7.1), gives: ['failed'] } },
    { story: kept, gives: [], millrace: { ageMs: days(31) } },
    {
      story: kept,
      gives: ['failed', 'succeeded'],
      boss: { ageMs: days(8), queue: { deleteAfterSeconds: 9 * 86_400 } },
      millrace: { ageMs: days(8), job: { retainFinishedMs: days(9) } },
    },
  ],
  retentionSeconds: [
    { story: runsLate, gives: false, boss: {}, millrace: { job: { startWithinMs: days(14) } } },
    { story: runsLate, gives: true, millrace: {} },
  ],

  'no retryLimit': [
    { story: attempts, gives: 1, boss9: {}, millrace: atMostOnce },
    { story: attempts, gives: 2, boss9: { send: { retryBackoff: true } } },
    { story: crashes, gives: 1, boss9: { send: { expireInSeconds: 2 } } },
  ],
  singletonKey: {
    story: duplicates,
    gives: whileUnfinished,
    boss9: { keyed: bySingletonKey },
    millrace: inMode('untilDone'),
  },
  singletonSeconds: {
    story: duplicates,
    gives: { delayed: 'dropped', succeeded: 'dropped', failed: 'added', cancelled: 'added' },
    boss9: throttled,
    millrace: { keyed: (dedupeKey) => ({ dedupeKey, dedupeMode: 'unlessFailed', dedupeWindowMs: days(30) }) },
  },
  useSingletonQueue: {
    story: duplicates,
    boss9: {
      keyed: (singletonKey) => ({ singletonKey, useSingletonQueue: true }),
      gives: { ...whileWaiting, retrying: 'dropped' },
    },
    millrace: { ...inMode('debounce'), gives: debounced },
  },
  'teamSize, teamConcurrency': {
    story: atOnce,
    gives: 3,
    boss9: { work: { teamSize: 5, teamConcurrency: 3 } },
    millrace: { job: { localConcurrency: 3 } },
  },
  onComplete: {
    gives: [1, 2],
    boss9: withHook((hear) => ({
      send: { onComplete: true },
      listen: (boss) => boss.onComplete('mail', async ({ data }) => hear(data.request.data.n)),
    })),
    millrace: withHook((hear) => ({ job: { onEnd: ({ data }) => hear(data.n) } })),
  },

  'move-jobs.mjs': [
    {
      story: move,
      boss: { gives: { ...moved(3), left: ['flow@example.com', 'flow@example.com', 'running@example.com'] } },
      boss9: { gives: moved(1) },
    },
    {
      story: moveOptions,
      boss: {
        queue: { policy: 'exclusive' },
        others: {
          retentionSeconds: 600,
          deleteAfterSeconds: 0,
          deadLetter: 'mail',
          group: { id: 'acme', tier: 'gold' },
        },
        gives: movedOptions('deadLetter', 'deleteAfterSeconds', 'tier'),
      },
      boss9: { others: { retentionSeconds: 600, onComplete: true }, gives: movedOptions('onComplete') },
    },
    { story: movePolicy, gives: ['mail', 30_000, true], boss: { queue: { policy: 'stately' } } },
    {
      story: movePolicy,
      gives: ['acme', 90_000, false],
      boss: { send: { group: { id: 'acme' }, heartbeatSeconds: 90 } },
    },
  ],
}
