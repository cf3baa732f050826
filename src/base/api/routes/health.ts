import { boolean, object, text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

const report = object({
  ready: boolean,
  database: text,
  migrations: text,
  'mode?': text,
  'delivery?': text,
  'setting?': text,
})

export const healthRoutes = {
  'GET /healthz': {
    summary: 'Check that the process is running',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok(object({ status: text })),
  },
  'GET /readyz': {
    summary: 'Check that the server is ready',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: {
      200: { ...report, additionalProperties: true },
      503: { ...report, additionalProperties: true },
    },
  },
} satisfies Routes
