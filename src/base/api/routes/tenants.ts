import { nothing } from '../bodies.ts'
import { eventCount } from '../event-count.ts'
import { named } from '../json-schema.ts'
import { byUser, ok, page, pageOf, type Routes } from './route.ts'

export const tenantRoutes = {
  'GET /v1/tenants': {
    summary: 'List tenants, and whether their webhooks work',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    query: page,
    answers: ok(pageOf('tenants', named('Tenant'))),
  },
  'GET /v1/tenants/:tenant': {
    summary: 'Show a tenant',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(named('Tenant')),
  },
  'PUT /v1/tenants/:tenant': {
    summary: 'Create a tenant, or change its description or its limit of webhooks',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    body: named('TenantInput'),
    optional: true,
    answers: ok(named('Tenant')),
  },
  'GET /v1/tenants/:tenant/erasure-preview': {
    summary: 'Count the events that erasing a tenant would delete',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    answers: ok(eventCount),
  },
  'DELETE /v1/tenants/:tenant': {
    summary: 'Erase a tenant: its events, webhooks, keys and tokens',
    scopes: ['manage'],
    callers: ['keys'],
    // housekeeping erases what the request has no time for
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    answers: { 200: named('Erasure'), 202: named('Erasure') },
  },
  'POST /v1/tenants/:tenant/suspend': {
    summary: 'Stop all deliveries to a tenant; its events wait',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    query: byUser,
    body: nothing,
    optional: true,
    answers: ok(named('Tenant')),
  },
  'POST /v1/tenants/:tenant/resume': {
    summary: 'Resume deliveries where they stopped',
    scopes: ['manage', 'read'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    query: byUser,
    body: nothing,
    optional: true,
    answers: ok(named('Tenant')),
  },
  'POST /v1/tenants/:tenant/revoke-links': {
    summary: "End a tenant's portal links and tokens",
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'acts again',
    keepsResponse: true,
    body: nothing,
    optional: true,
    answers: ok(named('Tenant')),
  },
} satisfies Routes
