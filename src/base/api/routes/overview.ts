import { list, named, object, text } from '../json-schema.ts'
import { matches } from '../matches.ts'
import { listedWorker, unattendedJob } from '../worker.ts'
import { ok, type Routes } from './route.ts'

export const overviewRoutes = {
  'GET /v1/overview': {
    summary: 'Show what needs attention',
    // contains the URLs of webhooks
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Overview')),
  },
  'GET /v1/search': {
    summary:
      'Find a tenant by its name, an event by its key or webhook-id, a message by its webhook-id, or a webhook or run by its id',
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { q: text },
    answers: ok(matches),
  },
  'GET /v1/workers': {
    summary:
      'List the processes that work on the database, when drains last ran, and the jobs that nobody runs',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(object({ workers: list(listedWorker), unattendedJobs: list(unattendedJob) })),
  },
} satisfies Routes
