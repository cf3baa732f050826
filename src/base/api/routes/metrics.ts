import { text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

export const metricsRoutes = {
  'GET /metrics': {
    summary: 'Prometheus metrics',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(text),
    media: { answer: 'text/plain' },
  },
} satisfies Routes
