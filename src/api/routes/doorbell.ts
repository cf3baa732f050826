import { object, text } from '../json-schema.ts'
import type { Routes } from './route.ts'

/** Only forwarders serve this, so it isn't part of the API. The handler checks the ring's signature. */
export const doorbellRoutes = {
  'POST /doorbell': {
    summary: 'Wake a forwarder',
    scopes: [],
    callers: 'everyone',
    database: 'home',
    wakes: 'nothing',
    repeat: 'acts again',
    answers: { 202: object({ mode: text }) },
  },
} satisfies Routes
