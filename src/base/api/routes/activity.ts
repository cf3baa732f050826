import { named, text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

export const activityRoutes = {
  'GET /v1/activity': {
    summary: 'Count events and failures over the last hour or day',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { span: text },
    answers: ok(named('Activity')),
  },
} satisfies Routes
