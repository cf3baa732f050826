import { integer, list, object, orNull, text } from '../json-schema.ts'
import { none, ok, oneOrMore, page, pageOf, type Routes } from './route.ts'

export const topicRoutes = {
  'GET /v1/topics': {
    summary: 'List topics',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('topics', object({ topic: text, queues: integer }))),
  },
  'GET /v1/topics/:topic': {
    summary: 'List the queues of a topic',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(object({ topic: text, queues: list(text), next: orNull(text) })),
  },
  'POST /v1/topics/:topic/messages': {
    summary: 'Send messages to every bound queue, atomically',
    scopes: ['publish'],
    callers: ['keys'],
    wakes: 'queue targets',
    repeat: 'replays',
    body: oneOrMore('NewMessage'),
    answers: { 201: object({ queues: integer, sent: integer }) },
  },
  'PUT /v1/topics/:topic/queues/:queue': {
    summary: 'Bind a queue to a topic: 201, or 200 if it was bound already',
    scopes: ['manage', 'publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    answers: { 200: object({ topic: text, queue: text }), 201: object({ topic: text, queue: text }) },
  },
  'DELETE /v1/topics/:topic/queues/:queue': {
    summary: 'Unbind a queue',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    answers: none,
  },
} satisfies Routes
