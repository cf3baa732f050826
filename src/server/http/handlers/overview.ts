import { findUnattendedJobs } from '../../../admin/health/unattended-jobs.ts'
import { listWorkers } from '../../../admin/health/workers.ts'
import { insecureTargetsText } from '../../../webhooks/sending/targets/insecure-targets.ts'
import type { overviewRoutes } from '../../../base/api/routes/overview.ts'
import type { AppOptions } from '../context.ts'
import { single } from '../query.ts'
import type { Handlers } from '../resource.ts'
import { findMatches } from './find-matches.ts'
import { readOverview } from './read-overview.ts'

/** What needs attention, the search for it, and who does the work. */
export function overviewHandlers({ db, targetPolicy }: AppOptions): Handlers<typeof overviewRoutes> {
  return {
    async 'GET /v1/overview'(c) {
      const isUnguarded = targetPolicy?.allowInsecure === true && db.environment === 'production'
      return c.json({ ...(await readOverview(db)), ...(isUnguarded && { warning: insecureTargetsText }) })
    },
    async 'GET /v1/workers'(c) {
      const workers = await listWorkers(db)
      const found = await findUnattendedJobs(db, workers)
      return c.json({ workers, unattendedJobs: found.map(({ name, isDue }) => ({ name, isDue })) })
    },
    async 'GET /v1/search'(c, query) {
      return c.json(await findMatches(db, single(query, 'q') ?? ''))
    },
  }
}
