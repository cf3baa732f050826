import { eraseBody } from '../bodies.ts'
import { boolean, integer, list, named, object, text } from '../json-schema.ts'
import { ok, oneOrMore, type Routes } from './route.ts'

const erasure = object({ done: boolean, events: integer })

export const eventRoutes = {
  'POST /v1/streams/:stream/events': {
    summary: 'Publish one event, or several atomically',
    scopes: ['publish'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'stream',
    repeat: 'replays offsets',
    body: oneOrMore('NewEvent'),
    answers: { 201: { oneOf: [named('Offset'), object({ offsets: list(integer) })] } },
    media: { body: 'application/x-ndjson' },
  },
  'GET /v1/streams/:stream/events': {
    summary: 'Read, long-poll or follow a stream',
    scopes: ['read'],
    callers: ['keys', 'tenant keys', 'event tokens'],
    shows: 'own data',
    wakes: 'nothing',
    query: {
      after: integer,
      limit: integer,
      type: text,
      tenant: text,
      from: text,
      wait: integer,
      token: text,
    },
    answers: ok(named('EventPage')),
    media: { answer: 'text/event-stream' },
  },
  'GET /v1/streams/:stream/search': {
    summary: 'Search a stream, newest events first',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { before: integer, limit: integer, type: text, key: text, search: text, tenant: text },
    answers: ok(named('FoundEvents')),
  },
  'DELETE /v1/streams/:stream/events': {
    summary: 'Delete events up to an offset',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    query: { through: integer },
    answers: ok(object({ deleted: integer, 'warning?': text })),
  },
  'POST /v1/streams/:stream/erase': {
    summary: 'Erase single events, with their deliveries and runs',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    body: eraseBody,
    answers: { 200: erasure, 202: erasure },
  },
} satisfies Routes
