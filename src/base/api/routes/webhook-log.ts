import { failureAnswer } from '../failure.ts'
import { historyAnswer } from '../history.ts'
import { integer, named, text, time } from '../json-schema.ts'
import { ok, page, pageOf, type Routes } from './route.ts'

export const webhookLogRoutes = {
  'GET /v1/streams/:stream/events/:offset/deliveries': {
    summary: 'List the deliveries of an event to each webhook',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('deliveries', named('EventDelivery'))),
  },
  'GET /v1/webhooks/:id/deliveries': {
    summary: 'List the deliveries of a webhook, newest first',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    query: {
      ...page,
      state: text,
      type: text,
      key: text,
      search: text,
      messageId: text,
      since: time,
      until: time,
    },
    answers: ok(pageOf('deliveries', named('Delivery'), integer)),
  },
  'GET /v1/webhooks/:id/deliveries/:offset': {
    summary: 'Show one delivery, with the data of its event',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    answers: ok(named('DeliveredEvent')),
  },
  'GET /v1/webhooks/:id/attempts': {
    summary: 'List attempts, newest first',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    query: { ...page, outcome: text, offset: integer, since: time, until: time },
    answers: ok(pageOf('attempts', named('Attempt'))),
  },
  'GET /v1/webhooks/:id/failure': {
    summary: 'Show why a webhook is failing',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    answers: ok(failureAnswer),
  },
  'GET /v1/webhooks/:id/history': {
    summary: 'List the changes of a webhook, newest first',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    query: page,
    answers: ok(historyAnswer),
  },
} satisfies Routes
