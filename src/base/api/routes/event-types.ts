import { shownCheckedType } from '../event-type.ts'
import { list, named, object } from '../json-schema.ts'
import { none, ok, type Routes } from './route.ts'

export const eventTypeRoutes = {
  'GET /v1/streams/:stream/types': {
    summary: 'List the event types of a stream',
    scopes: ['read'],
    callers: ['keys', 'tenant keys', 'event tokens', 'portal tokens'],
    shows: 'own data',
    wakes: 'nothing',
    answers: ok(object({ types: list(named('EventType')) })),
  },
  'GET /v1/streams/:stream/type-check': {
    summary: 'Check recent events against their schemas',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(object({ types: list(shownCheckedType) })),
  },
  'PUT /v1/streams/:stream/types/:type': {
    summary: 'Create or replace an event type',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    body: named('EventTypeInput'),
    optional: true,
    answers: ok(named('EventType')),
  },
  'DELETE /v1/streams/:stream/types/:type': {
    summary: 'Remove an event type',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    answers: none,
  },
} satisfies Routes
