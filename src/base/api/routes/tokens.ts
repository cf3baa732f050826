import { createdToken, portalLink, portalLinkBody, tokenBody } from '../token.ts'
import type { Routes } from './route.ts'

export const tokenRoutes = {
  'POST /v1/tokens': {
    summary: 'Create a short-lived token for reading events in a browser',
    scopes: ['read'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'nothing',
    repeat: 'replays',
    body: tokenBody,
    answers: { 201: createdToken },
  },
  'POST /v1/portal-links': {
    summary: "Create a link to a customer's portal",
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'nothing',
    repeat: 'replays',
    body: portalLinkBody,
    answers: { 201: portalLink },
  },
} satisfies Routes
