import { sessionBody } from '../bodies.ts'
import { named } from '../json-schema.ts'
import { none, ok, type Routes } from './route.ts'

export const sessionRoutes = {
  'POST /v1/session': {
    summary: 'Log a browser in, with a key or the code of a login link',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    repeat: 'acts again',
    body: sessionBody,
    answers: ok(named('Grant')),
  },
  'GET /v1/session': {
    summary: 'Show what the key or session of this request can do',
    scopes: [],
    callers: ['keys', 'tenant keys', 'event tokens', 'portal tokens'],
    shows: 'own data',
    wakes: 'nothing',
    answers: ok(named('Grant')),
  },
  'DELETE /v1/session': {
    summary: 'Log a browser out',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    repeat: 'no effect',
    answers: none,
  },
} satisfies Routes
