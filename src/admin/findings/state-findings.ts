import type { Db } from '../../postgres/db/port.ts'
import { readDiskUse } from '../health/disk.ts'
import type { Finding } from '../../base/api/diagnosis.ts'
import { countUnreadable } from '../../webhooks/sealing/readable-secrets.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { nameUnencrypted } from '../../webhooks/sealing/unencrypted-secrets.ts'
import type { FormatProblem } from '../../base/api/format-problem.ts'
import { maxAffected, readFormatProblems } from '../health/format-problems.ts'
import { counted, megabytes } from '../../base/errors/text.ts'
import { readReaderProblems } from '../../events/streams/reader-problems.ts'
import { sql } from 'drizzle-orm'
import { runQuery } from '../../postgres/db/run.ts'
import { readStalls } from '../health/stalls.ts'
import { readStuck } from '../health/stuck.ts'
import type { Overview, Stall, Stalls } from '../../base/api/overview.ts'
import type { ReaderProblem } from '../../base/api/reader.ts'
import type { Stuck } from '../../base/api/stuck.ts'
import { droppedAdvice, findDroppedJobs } from '../health/dropped-jobs.ts'
import { findUnattendedJobs, type FoundJob } from '../health/unattended-jobs.ts'

/** Smaller streams aren't worth a line. */
const leastBytes = 1_000_000

/** The size of the tables, and the streams that grow without a limit. */
export async function disk(db: Db): Promise<Finding[]> {
  const topic = 'disk'
  const { bytes, growthBytesPerDay, streams } = await readDiskUse(db)
  const text = `the tables take ${megabytes(bytes)}; streams without retention add about ${megabytes(growthBytesPerDay)} a day`
  const unlimited = streams.filter((stream) => !stream.hasRetention && stream.bytes >= leastBytes)
  return [
    { level: 'ok', topic, text },
    ...unlimited.map((stream): Finding => ({
      level: 'note',
      topic,
      text: `stream ${stream.name} keeps its events forever: about ${megabytes(stream.bytes)}, and ${megabytes(stream.bytesPerDay)} more each day. ${stream.hasReset ? "A consumer's rebuild needs them all" : `To delete old ones, run \`millrace retention --days 30 ${stream.name}\``}`,
    })),
  ]
}

/** Readers that hold a stream past its retention, have missed events, or will. */
export async function readers(db: Db): Promise<Finding[]> {
  return readerFindings(await readReaderProblems(db, stallScan))
}

export function readerFindings(problems: readonly ReaderProblem[]): Finding[] {
  return problems.map(({ stream, kind, name, tenant, problem, summary, advice }) => ({
    level: problem === 'waits' ? 'note' : 'warn',
    topic: 'readers',
    text: `${kind} ${name}${tenant === null ? '' : ` of ${tenant}`} on the stream ${stream} ${summary}. ${advice}`,
  }))
}

/** It never fails, because every backup holds a snapshot. */
export function snapshotFindings(old: Overview['oldSnapshot']): Finding[] {
  return old ? [{ level: 'warn', topic: 'snapshot', text: `${old.summary}. ${old.advice}` }] : []
}

/** Whether secrets are encrypted, and can be decrypted. */
export async function encryption(db: Db, sealer: Sealer | null): Promise<Finding[]> {
  const topic = 'encryption'
  const unreadable = await countUnreadable(db, sealer?.keyIds ?? [])
  if (unreadable > 0) {
    const key = sealer === null ? 'is not set' : 'is not the key they were encrypted with'
    const text = `MILLRACE_ENCRYPTION_KEY ${key}. Signing secrets that cannot be decrypted: ${unreadable}; nothing is delivered to their webhooks and queue targets, and their sources accept nothing`
    return [{ level: 'fail', topic, text }]
  }
  const owners = await nameUnencrypted(db)
  if (owners === null) return []
  const first =
    sealer === null
      ? 'Make a key with `openssl rand -hex 24`, and set MILLRACE_ENCRYPTION_KEY'
      : 'Check that MILLRACE_ENCRYPTION_KEY is set'
  const text = `Secrets are stored unencrypted: ${owners}. ${first} in every process. Then run \`millrace reseal\``
  return [{ level: 'warn', topic, text }]
}

/** Formats in code that are missing or fail. Webhooks that nobody picks up are named with other stalled work. */
export async function formats(db: Db): Promise<Finding[]> {
  return formatFindings(await readFormatProblems(db, 1))
}

export function formatFindings(problems: readonly FormatProblem[]): Finding[] {
  return problems
    .filter(({ problem }) => problem !== 'stalled')
    .map((found) => ({ level: 'fail', topic: 'formats', text: `${describeProblem(found)}. ${found.advice}` }))
}

function describeProblem({ stream, format, problem, webhooks, webhookId, error }: FormatProblem): string {
  const whom =
    webhooks === 1
      ? webhookId
      : `${webhooks >= maxAffected ? 'at least ' : ''}${counted(webhooks, 'webhook')}, such as ${webhookId}`
  const subject = `the format "${format}" of the stream ${stream}`
  return problem === 'missing'
    ? `${subject} is missing for ${whom}`
    : `${subject} fails for ${whom}: ${error}`
}

/** Jobs that no deployment declares any more. That is worth a warning while a process has them. What they leave is {@link stuck}. */
export async function declaredJobs(db: Db): Promise<Finding[]> {
  const topic = 'jobs'
  const all = await runQuery<{ name: string; isRetired: boolean; isConsumer: boolean }>(
    db,
    sql`select j.declaration ->> 'name'::text as name, j.retired_at is not null as "isRetired",
        j.declaration ? 'consumer'::text as "isConsumer" from ${db.tables.jobs} j order by 1`,
  )
  if (all.length === 0) return []
  const jobs = all.filter(({ isConsumer }) => !isConsumer)
  const consumers = all.filter(({ isConsumer, isRetired }) => isConsumer && !isRetired).length
  const dropped = await findDroppedJobs(db)
  const named = (retired: boolean): string[] =>
    jobs
      .filter(({ name, isRetired }) => isRetired === retired && !dropped.includes(name))
      .map(({ name }) => name)
  const removed = named(true).join(', ')
  const text = `${counted(named(false).length, 'job')}${consumers === 0 ? '' : ` and ${counted(consumers, 'consumer')}`} declared${removed && `; nobody handles ${removed} any more`}`
  const stopped = `crons and events have stopped for ${dropped.join(', ')}: a running process has these jobs, but later declarations lack them. ${droppedAdvice}`
  return [
    { level: 'ok', topic, text },
    ...(dropped.length === 0 ? [] : [{ level: 'warn', topic, text: stopped } as const]),
  ]
}

/** What only a person can move (O2). It never fails, because the rest of the installation works. */
export async function stuck(db: Db): Promise<Finding[]> {
  return stuckFindings(await readStuck(db, stallScan, 1_000))
}

export function stuckFindings(found: readonly Stuck[]): Finding[] {
  return found.map(({ level, kind, name, summary, advice }) => ({
    level,
    topic: 'stuck',
    text: `${kind} ${name} ${summary}. ${advice}`,
  }))
}

/** Whether restoring a backup needs a step by hand on this server. */
export async function restores(db: Db): Promise<Finding[]> {
  const topic = 'restores'
  // the stored history shows what the schema's owner can see, whichever role asks
  const [row] = await runQuery<{ history: string | null; environment: string | null; branch: string | null }>(
    db,
    sql`select i.server_history as history, i.environment, current_setting('neon.branch_id', true) as branch
      from ${db.tables.installation} i`,
  )
  if (row?.history?.endsWith('/hidden')) {
    const text =
      'the server hides its timeline, so Millrace may not notice a restore, and use offsets and ids twice. After a restore that replaces the original, run `millrace adopt --restored` before anything publishes or sends'
    return [{ level: 'warn', topic, text }]
  }
  if (!row?.branch || row.environment !== null) return []
  const text =
    'a restored Neon snapshot is a new branch, and delivers nothing. Only if it replaces the original, run `millrace adopt --restored`. A database with a named environment continues by itself'
  return [{ level: 'note', topic, text }]
}

/** A single run can afford to check far more than a page that refreshes. */
const stallScan = 100_000

const nobody = 'No connected process has the job, and no drain of its app has run'
const unchosen = 'Start the workers that have the job, or add it to a call of `app.start({ jobs })`'

/**
 * Work that is due and doesn't move, and jobs that nobody is there for. A job that is both is named once.
 *
 * @param isProbed a probe will show whether anybody is there, but not for which jobs. A new serverless app has had no drain before it
 */
export async function stalls(db: Db, isProbed = false): Promise<Finding[]> {
  const found = await readStalls(db, stallScan)
  const all = (await findUnattendedJobs(db)).filter(({ isAppStarted }) => isAppStarted || !isProbed)
  const unattended = new Map(all.map((job) => [job.name, job]))
  for (const stall of found.oldest) {
    const job = stall.kind === 'queue' && stall.cause === 'no-worker' ? unattended.get(stall.name) : undefined
    if (job === undefined) continue
    unattended.delete(job.name)
    stall.advice = job.isAppStarted ? `No process runs it. ${unchosen}` : `${nobody}. ${stall.advice}`
  }
  return [...unattendedFindings([...unattended.values()]), ...stallFindings(found)]
}

/** While the app is started and nothing is due, the job's workers may just be scaled to zero. */
function unattendedFindings(jobs: readonly FoundJob[]): Finding[] {
  function about(
    level: Finding['level'],
    fits: (job: FoundJob) => boolean,
    say: (names: string) => string,
  ): Finding[] {
    const names = jobs.filter(fits).map(({ name }) => name)
    return names.length === 0 ? [] : [{ level, topic: 'jobs', text: say(names.join(', ')) }]
  }
  return [
    ...about(
      'warn',
      (job) => !job.isAppStarted,
      (names) =>
        `nobody is there for ${names}. ${nobody}. Call \`app.start()\` in a process that stays, or set up your serverless app's cron. \`millrace workers\` lists who is there`,
    ),
    ...about(
      'warn',
      (job) => job.isAppStarted && job.isDue,
      (names) => `no process runs ${names}, and runs are due. ${unchosen}`,
    ),
    ...about(
      'note',
      (job) => job.isAppStarted && !job.isDue,
      (names) =>
        `no process runs ${names} now, and nothing is due. That is fine if those workers start on demand`,
    ),
  ]
}

/** One finding for each cause. */
export function stallFindings({ webhooks, queues, schedules, capped, oldest }: Stalls): Finding[] {
  const topic = 'progress'
  const among = capped ? ' among those that were checked' : ''
  if (oldest.length === 0)
    return [{ level: 'ok', topic, text: `no webhook, queue or schedule is stalled${among}` }]
  const findings = [...new Set(oldest.map(({ advice }) => advice))].map((advice): Finding => {
    const alike = oldest.filter((stall) => stall.advice === advice)
    // some workers only run now and then
    const level = alike[0]!.cause === 'no-worker' ? 'warn' : 'fail'
    return { level, topic, text: `stalled: ${alike.map(describeStall).join(', ')}. ${advice}` }
  })
  if (webhooks + queues + schedules === oldest.length) return findings
  const text = `${counted(webhooks, 'webhook')}, ${counted(queues, 'queue')} and ${counted(schedules, 'schedule')} are stalled${among}; the oldest follow`
  return [{ level: 'warn', topic, text }, ...findings]
}

function describeStall({ kind, name, isJob, tenant, since }: Stall): string {
  return `${isJob ? 'job' : kind} ${name}${tenant === null ? '' : ` of ${tenant}`} since ${since.slice(0, 19)}Z`
}
