import { boolean, integer, object, text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

export const errorRoutes = {
  'GET /errors/:code': {
    summary: 'Show what an error code means',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok(object({ code: text, status: integer, retryable: boolean, title: text })),
  },
} satisfies Routes
