import { anyJson, text } from '../json-schema.ts'
import { ok, type Routes } from './route.ts'

export const documentRoutes = {
  'GET /openapi.json': {
    summary: 'Get the OpenAPI document',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok(anyJson),
  },
  'GET /docs': {
    summary: 'Show the OpenAPI document as a page',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok(text),
    media: { answer: 'text/html' },
  },
} satisfies Routes

/** An app is on your own domain, so it only describes itself to those with a key. */
export const appDocumentRoutes = {
  'GET /openapi.json': {
    ...documentRoutes['GET /openapi.json'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
  },
} satisfies Routes
