import { object, text } from '../json-schema.ts'
import type { Routes } from './route.ts'

/** Hosts add this beside the API. The handler checks the ring's signature. */
export const doorbellRoutes = {
  'POST /doorbell': {
    summary: 'Wake whoever delivers',
    scopes: [],
    callers: 'signature of a ring',
    wakes: 'nothing',
    repeat: 'acts again',
    answers: { 202: object({ mode: text }) },
  },
} satisfies Routes
