import { toEvent, type EventPage } from '../../../events/streams/read-events.ts'
import { arrayLiteral } from '../../../postgres/db/array-literal.ts'
import { databaseMsText } from '../../../postgres/db/database-clock.ts'
import { toNumber } from '../../../postgres/db/decode.ts'
import { fixedStatement } from '../../../postgres/db/fixed-statement.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import {
  claimWebhooks,
  readClaim,
  readWebhooks,
  unrouted,
  type Claim,
  type ClaimRequest,
  type ClaimRow,
} from './claim.ts'
import { pageId } from './tenant-pages.ts'

type Request = Required<ClaimRequest>

/** The first text of a small claim. The leased webhooks follow, and then an {@link EventFields} and the data of each event. */
type Report = [
  installationId: string,
  horizon: number,
  wasLocked: true | null,
  held: boolean | null,
  more: boolean | null,
  /** With the tenant if the events are all that the webhook hasn't read. */
  busy: [id: string, offset: number, tenant: string | null][] | null,
  nextDueInMs: number | null,
]
type EventFields = [
  offset: number,
  tenant: string,
  type: string,
  key: string | null,
  published: string,
  headers: string | null,
]

const mostSkipped = 31

const statement = fixedStatement(
  (
    named,
  ) => `select ${named('claim_webhooks_for_news')}($1::integer, $2::bigint, $3::text::uuid, $4::integer, $5::boolean, $6::integer,
    $7::integer, $8::text, $9::text::text[], $10::text::text[], $11::integer, $12::integer, $13::text::jsonb) as found, ${databaseMsText} as now`,
)

/**
 * Like {@link claimWebhooks}, but tries the small claim if only one stream's new events are wanted: see
 * claim_webhooks_for_news.sql. A try that ends in the full claim is wasted, so each in a row doubles the claims until the next.
 */
export function createClaims(db: Db): (request: Request) => Promise<Claim> {
  let skips = 0
  let nextSkips = 0
  return async (request) => {
    const { streams, webhooks = [], isDue = false } = request.scope
    const streamId = streams === 'all' || streams.length !== 1 ? NaN : streams[0]!
    const position = request.routed.get(streamId) ?? unrouted
    if (isDue || webhooks.length > 0 || position === unrouted || skips-- > 0)
      return claimWebhooks(db, request)
    const claim = await claimSmall(db, request, streamId, position)
    skips = claim.isSmall ? 0 : nextSkips
    nextSkips = claim.isSmall ? 0 : Math.min(2 * skips + 1, mostSkipped)
    return claim
  }
}

async function claimSmall(db: Db, request: Request, streamId: number, position: number): Promise<Claim> {
  const { token, leaseMs, isShort, limit, tenantLimit, environment, keyIds, formatKeys, read } = request
  const lease = [token, leaseMs, isShort, limit, tenantLimit]
  const worker = [environment, arrayLiteral(keyIds), arrayLiteral(formatKeys)]
  const reading = [read.events, read.bytes, JSON.stringify(read.positions)]
  const [row] = await runQuery<{ found: string; now: string }>(
    db,
    statement(db, [streamId, position, ...lease, ...worker, ...reading]),
  )
  const [first, described, ...rest] = row!.found.split('\u001E')
  const report = JSON.parse(first!) as Report | ClaimRow
  if (!Array.isArray(report))
    return readClaim({ ...report, o_webhooks: described || null, o_pages: rest[0] || null, now: row!.now })
  const [installationId, horizon, wasLocked, held, more, busy, nextDueInMs] = report
  const webhooks = described ? readWebhooks(described) : []
  const events = readEvents(rest)
  const pages = new Map<string, EventPage>()
  function addPage(tenant: string | null, after: number = Infinity): void {
    const own = events.filter((event) => event.tenant === tenant && event.offset > after)
    const next = own.at(-1)?.offset
    if (next !== undefined)
      pages.set(pageId({ streamId, tenant }, after), { events: own, next, horizon, more: false, held: false })
  }
  for (const { tenant, offset } of webhooks) addPage(tenant, offset)
  for (const [id, , tenant] of busy ?? []) addPage(tenant, read.positions[id])
  return {
    isSmall: true,
    webhooks,
    pages,
    unreadable: [],
    busy: [...new Map(busy?.map(([id, offset]) => [id, offset]))],
    elsewhere: [],
    routed: new Map([[streamId, wasLocked ? position : Math.max(position, horizon)]]),
    more: more === true,
    held: wasLocked ?? held === true,
    nextDueInMs,
    activeOf: new Map(),
    installationId,
    environment,
    ours: true,
    databaseMs: toNumber(row!.now),
  }
}

function readEvents(texts: readonly string[]): EventPage['events'] {
  return Array.from({ length: texts.length / 2 }, (_, n) => {
    const [o_offset, o_tenant, o_type, o_key, o_published, o_headers] = JSON.parse(
      texts[2 * n]!,
    ) as EventFields
    return toEvent({ o_offset, o_tenant, o_type, o_key, o_published, o_headers, o_data: texts[2 * n + 1]! })
  })
}
