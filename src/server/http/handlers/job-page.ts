import { failureGroupBody } from '../../../base/api/job-failures.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { jobPageRoutes } from '../../../base/api/routes/job-page.ts'
import { sendMessages } from '../../../work/queues/send-messages.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { dataBodyBytes, readBody, readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { changeFailures } from '../job-lists/change-failures.ts'
import { listFailures } from '../job-lists/list-failures.ts'
import { countRuns } from '../job-lists/run-counts.ts'
import { messageOfRun } from '../job-lists/start-run.ts'
import { parseRun } from '../message-body.ts'
import { dbOf } from '../repeats.ts'
import type { Handler, Handlers } from '../resource.ts'
import { spanOf } from './activity.ts'

/** What is done with a job as a whole. */
export function jobPageHandlers(options: AppOptions): Handlers<typeof jobPageRoutes> {
  const { db, ports } = options
  const change =
    (how: 'retry' | 'cancel'): Handler<string> =>
    async (c) => {
      const group = parseBody(failureGroupBody, await readOptionalObject(c.req.raw))
      return c.json(await changeFailures(db, c.req.param('job') ?? '', how, group))
    }
  return {
    async 'GET /v1/jobs/:job/activity'(c, query) {
      const job = c.req.param('job')
      assertReadableName('job', job)
      const span = spanOf(query, ports.clock)
      const counts = await countRuns(db, span, job)
      return c.json({ from: new Date(span.fromMs).toISOString(), stepMs: span.stepMs, ...counts })
    },
    'GET /v1/jobs/:job/failures': async (c) => c.json(await listFailures(db, c.req.param('job'))),
    'POST /v1/jobs/:job/failures/retry': change('retry'),
    'POST /v1/jobs/:job/failures/cancel': change('cancel'),
    async 'POST /v1/jobs/:job/runs'(c) {
      const { text } = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const job = c.req.param('job')
      const message = await messageOfRun(db, job, options.jobs?.(job), parseRun(text))
      const traceparent = c.req.header('traceparent')
      const { messages } = await sendMessages(dbOf(c, db), job, [message], { traceparent })
      return c.json(messages[0], 201)
    },
  }
}
