// Moves the waiting jobs of a BullMQ queue to Millrace.
// Copy it with move.mjs, and replace `./jobs.js` and `mail` with your own.
// Guide: node_modules/millrace/docs/choosing/migrate-bullmq.md
import { setTimeout } from 'node:timers/promises'
import { Queue } from 'bullmq'
import { Redis } from 'ioredis'
import { days } from 'millrace/app'
import { app, mail } from './jobs.js'
import { exit, isDryRun, move } from './move.mjs'

if (!process.env.REDIS_URL) throw new Error('Set REDIS_URL')
const redis = new Redis(process.env.REDIS_URL)
// your old queue's name and prefix
const from = new Queue('mail', { connection: redis, prefix: 'bull' })
const to = app.store.queue(mail.name)

function backoffOf({ type, delay = 0, jitter } = {}, attemptsMade) {
  const factor = type === 'exponential' ? 2 : 1
  const baseMs = (jitter ? 1 : 2) * delay * factor ** Math.min(attemptsMade, 30)
  return { baseMs: Math.min(Math.ceil(baseMs), days(7)), factor, maxMs: days(7) }
}

async function keyOf({ id, opts, deduplicationId }) {
  const keep = (dedupeKey, ms) =>
    ms > 0
      ? { dedupeKey, dedupeWindowMs: Math.min(ms, days(30)) }
      : { dedupeKey, dedupeMode: 'untilDone' }
  if (deduplicationId && newest.get(deduplicationId) === id) {
    const leftMs = await redis.pttl(from.toKey(`de:${deduplicationId}`))
    return keep(deduplicationId, opts.deduplication?.replace ? 0 : leftMs)
  }
  const { removeOnComplete: rule } = opts
  const isRemoved = rule === true || (rule?.count ?? rule) === 0
  const keptMs = isRemoved ? 0 : (rule?.age ?? Infinity) * 1000
  // each queue counts its ids from 1
  return keep(opts.jobId ?? `${from.name}:${id}`, keptMs)
}

async function runOf(job) {
  const { attempts, backoff, jobId, deduplication, ...lost } = job.opts
  for (const name of ['delay', 'priority', 'timestamp']) delete lost[name]
  if (backoff && !['fixed', 'exponential'].includes(backoff.type))
    lost.backoff = backoff
  if (job.priority > 32767) lost.priority = job.priority
  if (deduplication) lost.jobId = jobId // a run has one dedupe key
  // after a retry or changeDelay, only this score has the time
  const score = await redis.zscore(from.toKey('delayed'), job.id)
  return {
    id: job.id,
    lost,
    data: { name: job.name, data: job.data },
    ...(await keyOf(job)),
    maxAttempts: Math.max(attempts - job.attemptsMade, 1),
    backoff: backoffOf(backoff, job.attemptsMade),
    priority: Math.min(job.priority, 32767),
    at: new Date(score ? score / 4096 : Date.now()),
  }
}

const wasPaused = await from.isPaused()
if (!isDryRun) await from.pause()
while (!isDryRun && (await from.getActiveCount()) > 0) {
  console.log('Waiting for the old workers to finish their jobs')
  await setTimeout(1000)
}

const jobs = []
const states = ['waiting', 'prioritized', 'delayed']
for (const job of await from.getJobs(states, 0, -1, true)) {
  const children = Object.values(await job.getDependenciesCount())
  if (job.repeatJobKey || job.opts.repeat || job.parent || children.some(Boolean))
    console.log(`Job ${job.id} stays: it belongs to a scheduler or a flow`)
  else jobs.push(job)
}
// after a ttl, several jobs can wait with one id, which the newest holds
const byAge = jobs.toSorted((a, b) => a.timestamp - b.timestamp)
const newest = new Map(byAge.map((job) => [job.deduplicationId, job.id]))

const hasMoved = await move(mail, async (tx) => {
  if (!isDryRun) await to.configure({ paused: true }, { tx })
  return Promise.all(jobs.map(runOf))
})
if (hasMoved) {
  for (const job of byAge) await job.remove()
  await to.configure({ paused: false })
}
if (hasMoved || !(isDryRun || wasPaused)) await from.resume()
await exit()
