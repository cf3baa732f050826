import { redriveBody } from '../bodies.ts'
import { failureAnswer } from '../failure.ts'
import { boolean, integer, list, named, object, text } from '../json-schema.ts'
import { queueChange, queueSettings } from '../queue.ts'
import { ok, page, pageOf, type Routes } from './route.ts'

export const queueRoutes = {
  'GET /v1/queues': {
    summary: 'List queues',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: { ...page, plain: boolean },
    answers: ok(pageOf('queues', named('Queue'))),
  },
  'GET /v1/queues/:queue': {
    summary: 'Show a queue',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Queue')),
  },
  'PATCH /v1/queues/:queue': {
    summary: 'Change the limits of a queue, pause it, or set its target URL',
    // with a target, messages are read and sent to it
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'replays',
    body: queueChange,
    answers: ok(object({ ...queueSettings, 'secret?': text, 'publicKey?': text, 'warning?': text })),
  },
  'GET /v1/queues/:queue/dead': {
    summary: 'List dead letters',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('dead', named('DeadLetter'), integer)),
  },
  'DELETE /v1/queues/:queue/dead': {
    summary: 'Delete dead letters',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'acts again',
    keepsResponse: true,
    query: { id: text, all: boolean },
    answers: ok(object({ deleted: integer, 'warning?': text })),
  },
  'POST /v1/queues/:queue/redrive': {
    summary: 'Send dead letters again',
    scopes: ['manage', 'publish'],
    callers: ['keys'],
    wakes: 'queue targets',
    repeat: 'acts again',
    keepsResponse: true,
    body: redriveBody,
    optional: true,
    answers: ok(object({ redriven: list(integer) })),
  },
  'GET /v1/queues/:queue/failure': {
    summary: 'Show why the messages of a queue are failing',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(failureAnswer),
  },
} satisfies Routes
