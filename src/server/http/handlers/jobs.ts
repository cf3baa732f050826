import { sql } from 'drizzle-orm'
import { cancelAllBody, cancelBody, retryBody, signalBody, type RunReference } from '../../../base/api/job.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { jobRoutes } from '../../../base/api/routes/jobs.ts'
import type { RunSelection, RunState } from '../../../base/api/run.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { tenantField } from '../../../base/errors/tenant-or-all.ts'
import { objectSlices } from '../../../base/json/slices.ts'
import { assertTenant } from '../../../base/names/labels.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { afterRouting } from '../../../work/steps/await-routing.ts'
import { cancelAllRuns, cancelRun, retryRun, signalRun } from '../../../work/steps/control-runs.ts'
import { dataBodyBytes, readBody, readOptionalObject, toObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { issueRunToken } from '../issue-token.ts'
import { getJobStats, listJobs } from '../job-lists/job-stats.ts'
import { listChildren } from '../job-lists/list-children.ts'
import { listRuns } from '../job-lists/list-runs.ts'
import { locateRun, readRunText, readStepsText } from '../job-lists/run-details.ts'
import { readAttempts, readLogs } from '../job-lists/run-logs.ts'
import { createLiveRuns, maxPosition } from '../live-runs.ts'
import { pushRun, type RunAnswer } from '../push-run.ts'
import { integer, pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'
import { isRevoked, isRunOf } from '../run-binding.ts'
import { jsonText } from '../verbatim.ts'
import type { RouteContext } from '../route-context.ts'
import { unauthorized } from '../auth.ts'
import type { RunWithOutput } from '../../../work/steps/get-run.ts'
import { issuerOf } from './tokens.ts'

export function jobHandlers(options: AppOptions): Handlers<typeof jobRoutes> {
  const { db, ports } = options
  const readLive = createLiveRuns(db, ports.clock, options.attach === undefined ? 'function' : 'process')
  return {
    'GET /v1/jobs': async (c, query) =>
      c.json(await listJobs(db, single(query, 'cursor') ?? '', pageLimit(query))),
    'GET /v1/jobs/:job': async (c) => {
      const job = c.req.param('job')
      return c.json({ ...(await getJobStats(db, job)), input: options.jobs?.(job)?.input ?? 'unknown' })
    },
    async 'GET /v1/runs'(c, query) {
      const [job, tenant, key, contains, cursor, after] = [
        'job',
        'tenant',
        'key',
        'contains',
        'cursor',
        'after',
      ].map((name) => single(query, name))
      const state = single(query, 'state') as RunState | undefined
      const event = { stream: single(query, 'stream'), offset: integer(query, 'offset') }
      const filter = { job, tenant, key, ...event, state, contains, cursor, limit: integer(query, 'limit') }
      return c.json(await listRuns(db, filter, after))
    },
    async 'GET /v1/jobs/:job/runs/:run'(c, query) {
      const { id } = await findRun(options, c, query)
      return jsonText(c, (await readRunText(db, id)) ?? noRun())
    },
    async 'GET /v1/jobs/:job/runs/:run/steps'(c, query) {
      const { id } = await findRun(options, c, query)
      const steps = await readStepsText(db, id, single(query, 'name'), single(query, 'fromStep'))
      return jsonText(c, `{"steps":${steps}}`)
    },
    async 'GET /v1/jobs/:job/runs/:run/output'(c, query) {
      const after = integer(query, 'after', 0, maxPosition) ?? 0
      const run = await readLive({ ...(await findRun(options, c, query)), after, withResult: false })
      return c.json(run?.output ?? noRun())
    },
    async 'GET /v1/jobs/:job/runs/:run/children'(c, query) {
      const { id } = await findRun(options, c, query)
      const [step, cursor] = [single(query, 'step'), single(query, 'cursor')]
      return c.json(await listChildren(db, id, { step, cursor, limit: integer(query, 'limit') }))
    },
    async 'GET /v1/jobs/:job/runs/:run/logs'(c, query) {
      const [after, limit] = [integer(query, 'after', 0, maxPosition) ?? 0, pageLimit(query)]
      return c.json(await readLogs(db, (await findRun(options, c, query)).id, after, limit))
    },
    'GET /v1/jobs/:job/runs/:run/attempts': async (c, query) =>
      c.json({ attempts: await readAttempts(db, (await findRun(options, c, query)).id) }),
    async 'POST /v1/jobs/:job/runs/:run/signal'(c, query) {
      const { text } = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const { name } = parseBody(signalBody, toObject(text))
      const { job, id } = await findRun(options, c, query)
      const value = objectSlices(text, 'body').get('value') ?? 'null'
      options.jobs?.(job)?.checkSignal(name, value)
      const outcome = await signalRun(dbOf(c, db), job, id, name, value)
      return outcome === 'unknown' ? noRun() : c.json({ outcome })
    },
    async 'POST /v1/jobs/:job/runs/:run/cancel'(c, query) {
      const scope = parseBody(cancelBody, await readOptionalObject(c.req.raw))
      const { job, id } = await findRun(options, c, query)
      return c.json({ cancelled: await cancelRun(db, job, id, scope) })
    },
    async 'POST /v1/jobs/:job/cancel'(c) {
      const { calledRuns, ...selection } = parseBody(cancelAllBody, await readOptionalObject(c.req.raw))
      const job = c.req.param('job')
      await assertIsJob(db, job)
      return c.json({
        cancelled: await cancelAllRuns(dbOf(c, db), job, selection as RunSelection, { calledRuns }),
      })
    },
    async 'POST /v1/jobs/:job/runs/:run/retry'(c, query) {
      const point = parseBody(retryBody, await readOptionalObject(c.req.raw))
      const { job, id } = await findRun(options, c, query)
      return c.json({ retried: await retryRun(dbOf(c, db), job, id, point) })
    },
    async 'POST /v1/jobs/:job/runs/:run/token'(c, query) {
      const settings = await readOptionalObject(c.req.raw)
      const run = await findRun(options, c, query)
      return c.json(await issueRunToken(issuerOf(c, options), run, settings), 201)
    },
    async 'GET /v1/run'(c, query) {
      const token = c.caller.grant.token!
      const { job, id, showError } = token.run!
      let hasEnded = false
      function accepts(run: RunWithOutput): boolean {
        if (!isRunOf(token, run)) return false
        hasEnded = isRevoked(token, run)
        return !hasEnded
      }
      async function read(after: number | undefined): Promise<RunAnswer | undefined> {
        const found = await readLive({ job, id, after, accepts })
        if (found === undefined) return undefined
        const { state, result = null, progress, children, error, endedAt, output } = found
        return {
          state,
          result,
          progress,
          ...(children && { children }),
          error: showError ? error : null,
          endedAt: endedAt && endedAt.toISOString(),
          output,
        }
      }
      const first = await read(integer(query, 'after', 0, maxPosition))
      if (first === undefined)
        return hasEnded ? unauthorized('the token was revoked: get a new one', options) : noRun()
      return pushRun(c, options, { id, first, read }) ?? c.json(first)
    },
  }
}

/** The messages of other queues are no runs. */
async function assertIsJob(db: Db, job: string): Promise<void> {
  assertReadableName('job', job)
  const found = await runQuery(
    db,
    sql`select 1 from ${db.tables.queues} q where q.name = ${job}::text and q.is_job`,
  )
  if (found.length === 0) throw new MillraceError('NOT_FOUND', 'there is no such job')
}

/** The run that a request is about. What follows uses its id, because a dedupe key may move on to another run. */
async function findRun(
  { db, ports, jobs }: AppOptions,
  { req }: RouteContext,
  query: URLSearchParams,
): Promise<RunReference> {
  const job = req.param('job') ?? ''
  const [, id, dedupeKey = ''] = /^(?:(\d{1,15})|key:(.+))$/s.exec(req.param('run') ?? '') ?? []
  if (id === undefined && dedupeKey === '')
    throw invalidInput('run', 'must be an id, or "key:" and a dedupe key')
  const tenant = single(query, 'tenant')
  if (tenant !== undefined) assertTenant(tenant)
  const called = { db, job, clock: ports.clock, router: jobs?.(job)?.router }
  const address = id === undefined ? { dedupeKey, ...tenantField(tenant) } : Number(id)
  const run = await afterRouting(called, address, {}, (at) => locateRun(db, job, at))
  if (run !== undefined && (tenant === undefined || tenant === run.tenant)) return { job, id: run.id }
  return noRun(
    dedupeKey &&
      '. "key:" takes a dedupe key. For an ordering key, such as an event\'s, find the id with `millrace jobs runs JOB --key KEY`',
  )
}

function noRun(advice = ''): never {
  throw new MillraceError('NOT_FOUND', `this job has no such run${advice}`)
}
