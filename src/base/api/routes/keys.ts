import { keyChangeBody } from '../bodies.ts'
import { named, text } from '../json-schema.ts'
import { byUser, none, ok, page, pageOf, type Routes } from './route.ts'

export const keyRoutes = {
  'POST /v1/keys': {
    summary: 'Create an API key. It is shown only once',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'nothing',
    repeat: 'replays',
    body: named('KeyInput'),
    answers: { 201: named('Key') },
  },
  'GET /v1/keys': {
    summary: 'List API keys',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'nothing',
    query: { ...page, tenant: text },
    answers: ok(pageOf('keys', named('Key'))),
  },
  'PATCH /v1/keys/:id': {
    summary: 'Change the streams or scopes of an API key',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    query: byUser,
    body: keyChangeBody,
    answers: ok(named('Key')),
  },
  'DELETE /v1/keys/:id': {
    summary: 'Revoke an API key',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    query: byUser,
    answers: none,
  },
} satisfies Routes
