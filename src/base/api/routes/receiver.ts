import { anyJson, integer, list, object, text, textMap, time } from '../json-schema.ts'
import { none, ok, type Routes } from './route.ts'

export const testReceiverRoutes = {
  'POST /receiver': {
    summary: 'Receive a delivery, to try things out; on development servers only',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    repeat: 'acts again',
    body: anyJson,
    answers: none,
  },
  'GET /v1/receiver': {
    summary: 'List what /receiver has received',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { after: integer, wait: integer },
    answers: ok(
      object({
        received: list(object({ number: integer, at: time, headers: textMap, body: text })),
        last: integer,
      }),
    ),
  },
} satisfies Routes
