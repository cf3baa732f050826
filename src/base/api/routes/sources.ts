import { anyJson, named, text } from '../json-schema.ts'
import { none, ok, page, pageOf, type Routes } from './route.ts'

export const sourceRoutes = {
  'GET /v1/sources': {
    summary: 'List sources',
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('sources', named('Source'))),
  },
  'PUT /v1/sources/:name': {
    summary: "Create or replace a source, which receives a provider's webhooks",
    scopes: ['manage', 'read', 'publish'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    body: named('SourceInput'),
    answers: ok(named('Source')),
  },
  'GET /v1/sources/:name': {
    summary: 'Show a source, with its last events and rejections',
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Source')),
  },
  'DELETE /v1/sources/:name': {
    summary: 'Delete a source, but not its events',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    answers: none,
  },
  'POST /in/:name': {
    summary: "Receive a provider's webhook. Its signature replaces the API key",
    scopes: [],
    callers: 'secret of a source',
    wakes: 'stream',
    repeat: 'no effect',
    body: anyJson,
    answers: { 200: text, 204: null },
    media: { body: 'application/x-www-form-urlencoded', answer: 'text/plain' },
  },
  'GET /in/:name': {
    summary: "Answer Meta's check of the address",
    scopes: [],
    callers: 'secret of a source',
    wakes: 'nothing',
    query: { 'hub.mode': text, 'hub.verify_token': text, 'hub.challenge': text },
    answers: ok(text),
    media: { answer: 'text/plain' },
  },
} satisfies Routes
