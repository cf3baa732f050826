import { notificationBody } from '../bodies.ts'
import { text } from '../json-schema.ts'
import { none, ok, type Routes } from './route.ts'

export const channelRoutes = {
  'POST /v1/channels/:channel': {
    summary: 'Notify a channel',
    scopes: ['publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'acts again',
    body: notificationBody,
    answers: none,
  },
  'GET /v1/channels/:channel': {
    summary: 'Listen to a channel',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(text),
    media: { answer: 'text/event-stream' },
  },
} satisfies Routes
