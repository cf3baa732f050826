import { jobActivity } from '../activity.ts'
import { failureGroupBody, failureProgress, jobFailures } from '../job-failures.ts'
import { newRunBody } from '../job.ts'
import { boolean, integer, object, text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

const reading = { scopes: ['read'], callers: ['keys'], wakes: 'nothing' } as const
const changing = { ...reading, wakes: 'all work' } as const
const ofGroup = { ...changing, body: failureGroupBody, answers: ok(failureProgress) }

export const jobPageRoutes = {
  'GET /v1/jobs/:job/activity': {
    ...reading,
    summary: 'Count the runs of a job that have succeeded and failed over the last hour or day',
    query: { span: text },
    answers: ok(jobActivity),
  },
  'GET /v1/jobs/:job/failures': {
    ...reading,
    summary: 'Group the runs of a job that are retrying or have failed by their error',
    answers: ok(jobFailures),
  },
  'POST /v1/jobs/:job/failures/retry': {
    ...ofGroup,
    summary: 'Retry the runs of a group now',
    scopes: ['manage', 'publish'],
    repeat: 'acts again',
    keepsResponse: true,
  },
  'POST /v1/jobs/:job/failures/cancel': {
    ...ofGroup,
    summary: 'Cancel the runs of a group that are retrying, or dismiss those that have failed',
    scopes: ['manage'],
    repeat: 'no effect',
    keepsResponse: true,
  },
  'POST /v1/jobs/:job/runs': {
    ...changing,
    summary: "Start a run, with input that the job's schema checks",
    scopes: ['publish'],
    repeat: 'replays',
    body: newRunBody,
    answers: { 201: object({ id: integer, duplicate: boolean }) },
  },
} satisfies Routes
