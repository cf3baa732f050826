import { nothing } from '../bodies.ts'
import { integer, named, object, time } from '../json-schema.ts'
import { none, ok, page, pageOf, type Routes } from './route.ts'

export const scheduleRoutes = {
  'GET /v1/schedules': {
    summary: 'List schedules',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('schedules', named('Schedule'))),
  },
  'PUT /v1/schedules/:name': {
    summary: 'Create or change a schedule',
    scopes: ['manage', 'publish'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    body: named('ScheduleInput'),
    answers: ok(named('Schedule')),
  },
  'GET /v1/schedules/:name': {
    summary: 'Show a schedule',
    scopes: ['read'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Schedule')),
  },
  'DELETE /v1/schedules/:name': {
    summary: 'Delete a schedule',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    answers: none,
  },
  'POST /v1/schedules/:name/pause': {
    summary: 'Pause a schedule',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    body: nothing,
    optional: true,
    answers: ok(named('Schedule')),
  },
  'POST /v1/schedules/:name/resume': {
    summary: 'Resume a schedule',
    scopes: ['manage', 'publish'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    body: nothing,
    optional: true,
    answers: ok(named('Schedule')),
  },
  'POST /v1/schedules/:name/run': {
    summary: 'Send the message of a schedule now',
    scopes: ['manage', 'publish'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'replays',
    body: nothing,
    optional: true,
    answers: ok(object({ dueAt: time, number: integer })),
  },
} satisfies Routes
