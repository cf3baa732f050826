import { eventCount } from '../event-count.ts'
import { integer, named, text } from '../json-schema.ts'
import { ok, page, pageOf, type Routes } from './route.ts'

export const streamRoutes = {
  'GET /v1/streams': {
    summary: 'List streams',
    scopes: ['read'],
    callers: ['keys'],
    shows: 'streams by prefix',
    wakes: 'nothing',
    query: { ...page, prefix: text },
    answers: ok(pageOf('streams', named('Stream'))),
  },
  'GET /v1/streams/:stream': {
    summary: 'Show a stream, its consumers and what holds it back',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Stream')),
  },
  'PATCH /v1/streams/:stream': {
    summary: 'Set the retention of a stream',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    body: named('RetentionBody'),
    answers: ok(named('Retention')),
  },
  'GET /v1/streams/:stream/retention-preview': {
    summary: 'Count the events that a retention would delete',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { ageMs: integer, count: integer },
    answers: ok(eventCount),
  },
} satisfies Routes
