import { childPage } from '../children.ts'
import {
  cancelAllBody,
  cancelBody,
  jobDetails,
  jobStats,
  liveRun,
  retryBody,
  runDetails,
  runPage,
  runState,
  runStep,
  runTokenBody,
  signalBody,
} from '../job.ts'
import { boolean, integer, list, object, oneOf, text } from '../json-schema.ts'
import { outputPage } from '../output.ts'
import { failedAttempt, runLogPage } from '../run-log.ts'
import { createdToken } from '../token.ts'
import { ok, page, pageOf, type Routes } from './route.ts'

// No tenant keys: a run has the operator's internals, and a customer must not send its own approval.
const reading = { scopes: ['read'], callers: ['keys'], wakes: 'nothing' } as const
const ofRun = {
  ...reading,
  query: { tenant: text },
}
const changing = { ...ofRun, wakes: 'all work' } as const

export const jobRoutes = {
  'GET /v1/jobs': {
    ...reading,
    summary: 'List jobs with their rate, failures and duration',
    query: page,
    answers: ok(pageOf('jobs', jobStats)),
  },
  'GET /v1/jobs/:job': { ...reading, summary: 'Show a job', answers: ok(jobDetails) },
  'GET /v1/runs': {
    ...reading,
    summary: 'List the runs of a job, a tenant or an event, the latest first',
    query: {
      ...page,
      job: text,
      tenant: text,
      key: text,
      stream: text,
      offset: integer,
      state: runState,
      contains: text,
      after: text,
    },
    answers: ok(runPage),
  },
  'GET /v1/jobs/:job/runs/:run': {
    ...ofRun,
    summary: 'Show a run, by its id or by "key:" and its dedupe key',
    answers: ok(runDetails),
  },
  'GET /v1/jobs/:job/runs/:run/steps': {
    ...ofRun,
    summary: 'List the steps of a run, or show one in full',
    query: {
      ...ofRun.query,
      name: text,
      fromStep: text,
    },
    answers: ok(object({ steps: list(runStep) })),
  },
  'GET /v1/jobs/:job/runs/:run/output': {
    ...ofRun,
    summary: 'Read what a run has emitted',
    query: { ...ofRun.query, after: integer },
    answers: ok(outputPage),
  },
  'GET /v1/jobs/:job/runs/:run/children': {
    ...ofRun,
    summary: 'List the runs that a callMany has started, the failed ones first',
    query: { ...ofRun.query, step: text, ...page },
    answers: ok(childPage),
  },
  'GET /v1/jobs/:job/runs/:run/logs': {
    ...ofRun,
    summary: 'Read the lines that a run has logged, oldest first',
    query: { ...ofRun.query, after: text, limit: page.limit },
    answers: ok(runLogPage),
  },
  'GET /v1/jobs/:job/runs/:run/attempts': {
    ...ofRun,
    summary: 'List the last failed attempts of a run and its steps, with their stacks',
    answers: ok(object({ attempts: list(failedAttempt) })),
  },
  'POST /v1/jobs/:job/runs/:run/signal': {
    ...changing,
    summary: 'Send a signal to a run',
    scopes: ['publish'],
    repeat: 'replays',
    body: signalBody,
    answers: ok(object({ outcome: oneOf('accepted', 'duplicate', 'late', 'ended') })),
  },
  'POST /v1/jobs/:job/runs/:run/cancel': {
    ...changing,
    summary: 'Cancel a run',
    scopes: ['manage'],
    repeat: 'no effect',
    keepsResponse: true,
    body: cancelBody,
    optional: true,
    answers: ok(object({ cancelled: boolean })),
  },
  'POST /v1/jobs/:job/cancel': {
    ...reading,
    summary: 'Cancel the unfinished runs of an ordering key or a tenant',
    scopes: ['manage'],
    wakes: 'all work',
    repeat: 'replays',
    body: cancelAllBody,
    answers: ok(object({ cancelled: integer })),
  },
  'POST /v1/jobs/:job/runs/:run/retry': {
    ...changing,
    summary: 'Continue a failed run, or start its next attempt now',
    scopes: ['manage', 'publish'],
    repeat: 'replays',
    body: retryBody,
    optional: true,
    answers: ok(object({ retried: boolean })),
  },
  'POST /v1/jobs/:job/runs/:run/token': {
    ...ofRun,
    summary: 'Create a short-lived token for following a run in a browser',
    repeat: 'replays',
    body: runTokenBody,
    optional: true,
    answers: { 201: createdToken },
  },
  'GET /v1/run': {
    ...reading,
    summary: "Show the state, progress and result of a token's run, and with `after` its output",
    query: { after: integer },
    callers: ['run tokens'],
    shows: 'own data',
    answers: ok(liveRun),
  },
} satisfies Routes
