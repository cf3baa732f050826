import { sql } from 'drizzle-orm'
import { runTokenBody, type RunReference } from '../../base/api/job.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import {
  tokenBody,
  type CreatedToken,
  type NewPortalLink,
  type NewToken,
  type PortalLink,
  type PortalSettings,
} from '../../base/api/token.ts'
import type { Db } from '../../postgres/db/port.ts'
import { requestOf, runOnce } from '../../postgres/db/run-once.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { parseUrl, pastedUrl } from '../../base/errors/parse-url.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { assertNoTenants } from '../../events/streams/has-tenants.ts'
import type { TokenClaims } from '../../admin/keys/api-key.ts'
import { tenantKeyOf } from '../../admin/keys/tenant-key.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { assertTenant, assertUser } from '../../base/names/labels.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { tenantOfRun } from '../../work/steps/run-address.ts'
import { formatFinder } from '../../webhooks/registry/known-format.ts'
import type { LocalFormats } from '../../webhooks/sending/formats/own-format.ts'
import { grantFormats } from './portal-formats.ts'
import { assertLinkTypes } from './portal-types.ts'
import { tokenTimes } from './run-binding.ts'
import { createToken } from './token.ts'

/** Who issues a token, and what that takes. */
export interface Issuer extends Pick<TokenClaims, 'issuer'> {
  db: Db
  rootKey: string
  clock: Clock
  /** The app's formats, for portal links. */
  formats?: LocalFormats | undefined
}

/** What a token gives access to. */
type Limits = Omit<TokenClaims, 'tenantKey' | 'issuer' | 'until'> & { tenant: string | null }

/** Creates a token, which is only stored for an idempotency key. One statement for that, and one for a tenant. */
async function issueToken(
  { db, rootKey, clock, issuer }: Issuer,
  { tenant, ...limits }: Limits,
  seconds = 3600,
): Promise<CreatedToken> {
  if (limits.stream !== null) assertSharedName('stream', limits.stream)
  if (tenant !== null) assertTenant(tenant)
  const tenantKey = tenant === null ? null : await tenantKeyOf(db, tenant)
  const until = clock.date().getTime() + seconds * 1000
  const token = await createToken({ ...limits, tenantKey, issuer, until }, rootKey)
  const made = { token, expiresAt: new Date(until).toISOString() }
  if (!requestOf(db)) return made
  const owner = limits.run ? tenantOfRun(db, sql`${limits.run.id}::bigint`) : tenant
  return (await runOnce(db, sql`select 1`, { made, tenant: owner })).made
}

/** Checks the settings of a token for a stream, as the caller wrote them. @throws INVALID_INPUT */
export function readNewToken(given: object): NewToken {
  assertTenantOrAll(given)
  return parseBody(tokenBody, given)
}

/** A token that reads a stream. One statement, and none with `allTenants`. @throws INVALID_INPUT */
export async function issueStreamToken(
  issuer: Issuer,
  { stream, tenant, allTenants = false, expiresInSeconds }: NewToken,
): Promise<CreatedToken> {
  if (tenant !== undefined && allTenants)
    throw invalidInput('allTenants', "can't be true for a tenant's token: leave it out")
  if (tenant === undefined && !allTenants) await assertNoTenants(issuer.db, stream)
  return issueToken(issuer, { stream, tenant: tenant ?? null }, expiresInSeconds)
}

/** A token that shows one run. One statement. @throws INVALID_INPUT */
export async function issueRunToken(
  issuer: Issuer,
  run: RunReference,
  settings: object,
): Promise<CreatedToken> {
  const { expiresInSeconds, showError = false } = parseBody(runTokenBody, settings)
  const { sent, issuedAt } = await tokenTimes(issuer.db, issuer.clock, run)
  return issueToken(
    issuer,
    { stream: null, tenant: null, issuedAt, run: { ...run, showError, sent } },
    expiresInSeconds,
  )
}

/** @param publicUrl the address of the HTTP API for the customer's browser */
export async function issuePortalLink(
  issuer: Issuer,
  { tenant, stream, expiresInSeconds, ...portal }: NewPortalLink,
  publicUrl: string,
): Promise<PortalLink> {
  if (portal.theme?.logo) portal.theme = { ...portal.theme, logo: pastedUrl(portal.theme.logo) }
  assertTheme(portal)
  if (typeof portal.user === 'string') assertUser(portal.user)
  if (portal.types) assertLinkTypes(portal.types)
  if (typeof portal.returnUrl === 'string') portal.returnUrl = readReturnUrl(portal.returnUrl)
  const granted = await grantFormats(portal, stream, formatFinder(issuer.db, issuer.formats))
  const { token, expiresAt } = await issueToken(issuer, { stream, tenant, portal: granted }, expiresInSeconds)
  // after the `#`, so that it isn't sent to a server or logged
  return { url: `${publicUrl}/portal#token=${token}`, expiresAt }
}

function assertTheme({ theme }: PortalSettings): void {
  if (theme?.accent && !/^#[0-9a-f]{6}$/i.test(theme.accent))
    throw invalidInput('theme.accent', 'must be a colour such as #0f726b')
  if (theme?.logo && !(theme.logo.startsWith('https://') && parseUrl(theme.logo)))
    throw invalidInput('theme.logo', 'must be an https address')
}

function readReturnUrl(given: string): string {
  const url = pastedUrl(given)
  if (/^https?:\/\//i.test(url) && parseUrl(url)) return url
  throw invalidInput('returnUrl', 'must be an address that begins with https:// or http://')
}
