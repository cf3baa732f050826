import { anyObject, object, text } from '../json-schema.ts'
import { none, ok, type Routes } from './route.ts'

const forOperators = {
  scopes: ['manage'],
  callers: ['keys'],
  wakes: 'nothing',
} as const

/** Apps add these beside the API, for `millrace doctor <url>`. */
export const doctorRoutes = {
  'GET /v1/doctor': { ...forOperators, summary: 'Describe the deployment', answers: ok(anyObject) },
  'POST /v1/doctor/probes': {
    ...forOperators,
    summary: 'Send a delayed probe',
    repeat: 'acts again',
    answers: { 201: object({ id: text }) },
  },
  'GET /v1/doctor/probes/:id': { ...forOperators, summary: 'Check on a probe', answers: ok(anyObject) },
  'DELETE /v1/doctor/probes/:id': {
    ...forOperators,
    summary: 'Forget a probe',
    repeat: 'no effect',
    answers: none,
  },
} satisfies Routes
