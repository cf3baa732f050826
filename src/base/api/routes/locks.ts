import { acquireBody, releaseBody, renewBody } from '../bodies.ts'
import { named, object, time } from '../json-schema.ts'
import { none, ok, page, pageOf, type Routes } from './route.ts'

export const lockRoutes = {
  'GET /v1/locks': {
    summary: 'List the locks that are held',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('locks', named('LockState'))),
  },
  'POST /v1/locks/:name': {
    summary: 'Acquire a lock',
    scopes: ['publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'replays',
    body: acquireBody,
    answers: ok(named('Lock')),
  },
  'PUT /v1/locks/:name': {
    summary: 'Renew a lock',
    scopes: ['publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'acts again',
    body: renewBody,
    answers: ok(object({ until: time })),
  },
  'DELETE /v1/locks/:name': {
    summary: 'Release a lock',
    scopes: ['publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    body: releaseBody,
    answers: none,
  },
  'GET /v1/locks/:name': {
    summary: 'Show a lock',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('LockState')),
  },
} satisfies Routes
