import type { EventFilter } from '../../../base/api/event-filter.ts'
import { webhookSettings } from '../../../base/api/webhook.ts'
import type { FormatName } from '../../../base/api/webhook-format.ts'
import { earlier } from '../../../base/ports/earlier.ts'
import { arrayLiteral, numbersLiteral } from '../../../postgres/db/array-literal.ts'
import { databaseMsText } from '../../../postgres/db/database-clock.ts'
import { toNumber, toNumberOrNull } from '../../../postgres/db/decode.ts'
import { fixedStatement } from '../../../postgres/db/fixed-statement.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import type { CredentialKind } from '../../sealing/stored-credentials.ts'
import type { Hide } from '../../sending/formats/sent-request.ts'
import type { SignatureVersion } from '../../signing/secrets.ts'
import type { Signer } from '../../signing/sign.ts'
import type { Slowed } from '../limits/slowdown.ts'
import type { Settled } from '../read/progress.ts'
import { toTenantPages, type PagesById } from './tenant-pages.ts'

/** Which webhooks a claim looks at. A full claim adds those with a due retry and those of dead workers. */
export interface ClaimScope {
  /** Webhooks with new events in these streams. */
  streams: 'all' | readonly number[]
  /** Webhooks that were changed. */
  webhooks?: readonly string[]
  /** A retry or the end of a lease may be due, so only a full claim will do. Default: false. */
  isDue?: boolean
}

/** Instead of an offset in `routed`: the claim goes on from the position in the database. */
export const unrouted = -1

/** What a worker has beside Millrace's own code. Webhooks that need more are left to other workers. */
export interface WorkerKeys {
  /** The ids of its master keys, which decrypt secrets. Default: none. */
  keyIds?: readonly string[] | undefined
  /** The formats and chat texts in its app's code (W11). Default: none. */
  formatKeys?: readonly string[] | undefined
}

/** The options of {@link claimWebhooks}. */
export interface ClaimRequest extends WorkerKeys {
  scope: ClaimScope
  /**
   * For each stream, the offset up to which events were already handed out, as the last claim returned it, or
   * {@link unrouted}. Default: none.
   */
  routed?: ReadonlyMap<number, number>
  /** A new UUID that proves that the lease belongs to this worker; see {@link tokensOfWorker}. */
  token: string
  leaseMs: number
  /** The leases get a grace period when they end. Default: false. */
  isShort?: boolean
  /** The maximum number of webhooks without a tenant. */
  limit: number
  /** The limit for tenants' webhooks: each counts 3, or 4 if it has several events. Default: 3 × `limit`. */
  tenantLimit?: number
  /** The environment this worker was started for. A database of another environment hands out nothing (W7). */
  environment: string | null
  /** Default: it reads no events. */
  read?: ClaimRead
}

/** What a claim reads for tenants' webhooks. */
export interface ClaimRead {
  /** The maximum number of events for each webhook, and about how many bytes for all. */
  events: number
  bytes: number
  /** Webhooks that this worker holds and that wait for new events, with the offset up to which they have read. */
  positions: Record<string, number>
}

/** What is needed to deliver events to an agent. */
export interface AgentDelivery {
  /** The name of the event it subscribed to; null: an operator created the webhook. */
  event: string | null
  /** Events were trimmed before the agent got them, and it doesn't know yet. */
  lost: boolean
  /** The key for the numbers that the agent sees instead of offsets; null: it sees offsets. */
  numbers: string | null
}

/** A webhook as it was leased. */
export interface ClaimedWebhook {
  id: string
  streamId: number
  stream: string
  /** The tenant whose events it receives; null: events of all tenants. */
  tenant: string | null
  url: string
  types: string[] | null
  /** Null if it has none, or a large one. */
  filter: EventFilter | null
  /** Changes with its large filter. Undefined: it has none. */
  filterStamp?: string | undefined
  ordering: 'stream' | 'key' | 'none'
  format: FormatName
  /** @internal For a format of the app, which may read them. */
  notes?: { description: string | null; metadata: Record<string, string> | null } | undefined
  /** Additional data for the format `mcp`; null for all other formats. */
  agent: AgentDelivery | null
  maxAttempts: number
  scheduleMs: number[] | null
  jitterPercent: number
  /** Undefined: every failure is retried. */
  giveUpOn?: (number | '4xx')[] | undefined
  /** Null: it is never disabled. Undefined: the default. */
  disableAfterMs?: number | null | undefined
  timeoutMs: number
  rateLimit: number | null
  headers: Record<string, string>
  /** As they are stored. Undefined: it has none. */
  credentials?: Record<CredentialKind, string | null> | undefined
  eventHeaders: boolean
  headerPrefix: string | null
  /** Undefined: false. */
  logAnswers?: boolean | undefined
  /** Where to continue reading: everything that is left for this webhook comes after it. */
  offset: number
  /**
   * The last event for this webhook that the claim saw (of its tenant, if it has one); null: none. If it lies above
   * the horizon, nobody can read it yet.
   */
  head: number | null
  saturated: boolean
  /** What a dead worker had finished beyond the offset; null: unknown. */
  settled: Settled | null
  /** Milliseconds until its earliest retry is due, 0 or less: now; null: there is none. */
  dueInMs: number | null
  /** All secrets that sign, the current one first. */
  secrets: { id: string; sealed: string }[]
  /** Without it, the kind of the secrets decides between v1 and v1a. */
  signature?: SignatureVersion | undefined
  /** @internal The decrypted secrets, once a format has needed them. */
  opened?: string[] | Promise<string[]> | undefined
  /** Made from them for the first call of a format. */
  hide?: Hide | undefined
  /** Made from the secrets for the first request. */
  signer?: Signer | Promise<Signer> | undefined
  /** Milliseconds until the first secret or the webhook itself expires; null: none of them expires. */
  secretsForMs: number | null
  /** Increases with each claim of the webhook, and with each change that makes a claim outdated. */
  version: number
  /**
   * Deliveries beyond the offset that have a row, including dead ones: they must not be read from the stream again.
   */
  recorded: number[]
  /** Ordering units with a retrying or blocked delivery. */
  units: string[]
  /** The number of retrying deliveries without a unit, counted up to 1000. */
  unorderedRetries: number
  /** @internal A recovery has queued too many units to list them, so it must take no new events. Default: false. */
  hasUnlistedUnits?: boolean | undefined
  /** @internal How many attempts in a row have failed, counted up to 2. Default: 0. */
  failures?: number | undefined
  /** @internal Undefined: it isn't failing, slowed down or in a pause. */
  slowed?: Slowed | undefined
  /** @internal For how much longer its endpoint counts as one that takes events which it has refused. */
  takesRefusedMs?: number | undefined
  /** @internal The lease of its last worker had run out. Default: false. */
  isTakeover?: boolean | undefined
  /** Events up to this offset were published in format 1, and keep the ids they had. Default: 0. */
  format1Through?: number
}

/** The result of {@link claimWebhooks}. */
export interface Claim {
  /** It has only looked at new events, so `nextDueInMs` adds to what earlier claims have said. */
  isSmall: boolean
  webhooks: ClaimedWebhook[]
  /** The next events of tenants' webhooks, including `busy` ones. Some may be missing. */
  pages: PagesById
  /**
   * Some of the webhooks that have work but aren't handed out, because their secrets can't be decrypted here.
   */
  unreadable: string[]
  /** Tenants' webhooks that an earlier claim holds, with the offset of their last new event. */
  busy: [id: string, head: number][]
  /** More webhooks with new events, which others hold or are changing. */
  elsewhere: string[]
  /** For each stream, the offset up to which tenants' events are now handed out. Pass it to the next claim. */
  routed: Map<number, number>
  /** There is more to hand out right away. */
  more: boolean
  /**
   * Some events lie above the horizon, or a webhook with work was locked: look again later, even if no wake comes.
   */
  held: boolean
  /**
   * Milliseconds until there may be more to claim, because a retry becomes due or another worker's lease ends;
   * null: never.
   */
  nextDueInMs: number | null
  /**
   * The number of active webhooks without a tenant for each requested stream, no matter who works on them. 0 only if the
   * stream has no webhook at all, in any state.
   */
  activeOf: Map<number, number>
  installationId: string
  /** The environment the database belongs to. */
  environment: string | null
  /** If false, nothing is handed out: the database belongs to another environment, or is a copy (W7). */
  ours: boolean
  /** The database's time, in milliseconds since 1970. */
  databaseMs: number
}

/**
 * Returns a function that creates random UUIDs, all with the same first half. By that, a claim recognizes the webhooks
 * that its own worker holds.
 */
export function tokensOfWorker(): () => string {
  const half = 18
  const worker = crypto.randomUUID().slice(0, half)
  return () => worker + crypto.randomUUID().slice(half)
}

const claimStatement = fixedStatement(
  (
    named,
  ) => `select o_webhooks, o_pages, o_unreadable, o_busy, o_elsewhere, o_routed, o_more, o_held, o_active,
      o_next_due_in_ms::text, o_installation_id, o_environment, o_ours, ${databaseMsText} as now
    from ${named('claim_webhooks_and_events')}($1::boolean, $2::text::integer[], $3::text::bigint[], $4::text::text[], $5::text::uuid,
      $6::integer, $7::boolean, $8::integer, $9::integer, $10::text, $11::text::text[], $12::text::text[], $13::integer, $14::integer, $15::text::jsonb)`,
)

/**
 * Leases active webhooks that have work and that nobody else holds. One statement; see
 * drizzle/functions/webhooks/claim_webhooks_and_events.sql. Events above the horizon count as work here: whoever reads them
 * finds out.
 */
export async function claimWebhooks(db: Db, request: ClaimRequest): Promise<Claim> {
  const { scope, routed, token, leaseMs, limit, tenantLimit = 3 * limit, environment } = request
  const { events = 0, bytes = 0, positions = {} } = request.read ?? {}
  const all = scope.streams === 'all'
  const streams = all
    ? [...(routed?.keys() ?? [])].filter((id) => routed?.get(id) !== unrouted)
    : (scope.streams as readonly number[])
  const [row] = await runQuery<ClaimRow>(
    db,
    claimStatement(db, [
      all,
      numbersLiteral(streams),
      numbersLiteral(streams.map((id) => routed?.get(id) ?? null)),
      arrayLiteral(scope.webhooks ?? []),
      token,
      leaseMs,
      request.isShort === true,
      limit,
      tenantLimit,
      environment,
      arrayLiteral(request.keyIds ?? []),
      arrayLiteral(request.formatKeys ?? []),
      events,
      bytes,
      JSON.stringify(positions),
    ]),
  )
  if (row === undefined) throw new Error('the claim returned no row')
  return readClaim(row)
}

export function readClaim(row: ClaimRow): Claim {
  return {
    isSmall: false,
    webhooks: row.o_webhooks === null ? [] : readWebhooks(row.o_webhooks),
    pages: row.o_pages === null ? new Map() : toTenantPages(row.o_pages),
    unreadable: JSON.parse(row.o_unreadable) as string[],
    busy: JSON.parse(row.o_busy) as [string, number][],
    elsewhere: JSON.parse(row.o_elsewhere) as string[],
    routed: new Map(JSON.parse(row.o_routed) as [number, number][]),
    more: row.o_more,
    held: row.o_held,
    nextDueInMs: toNumberOrNull(row.o_next_due_in_ms),
    activeOf: new Map(JSON.parse(row.o_active) as [number, number][]),
    installationId: row.o_installation_id,
    environment: row.o_environment,
    ours: row.o_ours,
    databaseMs: toNumber(row.now),
  }
}

/** What the database says of a webhook. A field without a value is null, or missing. */
interface Described extends Omit<ClaimedWebhook, 'secrets'> {
  expiresInMs: number | null
  secrets: { id: string; sealed: string; expiresInMs: number | null }[]
  /** Null: it has no delivery in trouble, isn't slowed down, and wasn't taken over. */
  trouble: Partial<ClaimedWebhook> | null
}

/** What `describe_webhooks` returns: a list for each field, or an object by id if few webhooks have that field. */
type DescribedColumns = Record<string, unknown[] | Record<string, unknown> | null> & {
  id: string[]
  format1Through: number
  /** Parallel lists; `of` has the position of the webhook. Null: none of them has a secret. */
  secrets: { of: number[] | null; id: string[]; sealed: string[]; expiresInMs: (number | null)[] }
}

type GetField = <Field extends keyof Described>(field: Field) => Described[Field]

/** Reads what `describe_webhooks` or `describe_few_webhooks` returns. */
export function readWebhooks(json: string): ClaimedWebhook[] {
  const found = JSON.parse(json) as Described[] | DescribedColumns
  if (Array.isArray(found)) return found.map((row) => toWebhook((field) => row[field]))
  const secrets = found.id.map((): Described['secrets'] => [])
  const { of, id: ids, sealed, expiresInMs } = found.secrets
  of?.forEach((at, n) => secrets[at]!.push({ id: ids[n]!, sealed: sealed[n]!, expiresInMs: expiresInMs[n]! }))
  const format1Through = found.id.map(() => found.format1Through)
  const columns: Record<string, DescribedColumns[string] | undefined> = {
    ...found,
    secrets,
    format1Through,
    filterStamp: found.filterStamps,
  }
  return found.id.map((id, n) =>
    toWebhook((field) => {
      const column = columns[field]
      return (Array.isArray(column) ? column[n] : column?.[id]) as never
    }),
  )
}

/** It names every field, so that all webhooks have one shape. Otherwise, Node would read their fields more slowly. */
function toWebhook(get: GetField): ClaimedWebhook {
  const [trouble, secrets, disableAfterMs] = [get('trouble'), get('secrets'), get('disableAfterMs')]
  return {
    id: get('id'),
    streamId: get('streamId'),
    stream: get('stream'),
    tenant: get('tenant'),
    url: get('url'),
    types: get('types'),
    filter: get('filter'),
    filterStamp: get('filterStamp') ?? undefined,
    ordering: get('ordering'),
    format: get('format'),
    agent: get('agent') ?? null,
    maxAttempts: get('maxAttempts'),
    scheduleMs: get('scheduleMs'),
    jitterPercent: get('jitterPercent'),
    giveUpOn: get('giveUpOn') ?? undefined,
    disableAfterMs: disableAfterMs === webhookSettings.disableAfterMs.default ? undefined : disableAfterMs,
    timeoutMs: get('timeoutMs'),
    rateLimit: get('rateLimit'),
    headers: get('headers') ?? {},
    credentials: get('credentials') ?? undefined,
    notes: get('notes') ?? undefined,
    eventHeaders: get('eventHeaders'),
    headerPrefix: get('headerPrefix'),
    logAnswers: get('logAnswers'),
    offset: get('offset'),
    head: get('head'),
    saturated: get('saturated'),
    settled: get('settled'),
    dueInMs: get('dueInMs'),
    secrets: secrets.map(({ id, sealed }) => ({ id, sealed })),
    signature: get('signature'),
    signer: undefined,
    secretsForMs: secrets.reduce((ms, secret) => earlier(ms, secret.expiresInMs), get('expiresInMs')),
    version: get('version'),
    recorded: trouble?.recorded ?? [],
    units: trouble?.units ?? [],
    unorderedRetries: trouble?.unorderedRetries ?? 0,
    hasUnlistedUnits: trouble?.hasUnlistedUnits || undefined,
    failures: trouble?.failures,
    slowed: trouble?.slowed ?? undefined,
    takesRefusedMs: trouble?.takesRefusedMs ?? undefined,
    isTakeover: trouble?.isTakeover || undefined,
    format1Through: get('format1Through'),
  }
}

export interface ClaimRow {
  /** Null: none. */
  o_webhooks: string | null
  o_pages: string | null
  o_unreadable: string
  o_busy: string
  o_elsewhere: string
  o_routed: string
  o_more: boolean
  o_held: boolean
  o_active: string
  o_next_due_in_ms: string | number | null
  o_installation_id: string
  o_environment: string | null
  o_ours: boolean
  now: string
}
