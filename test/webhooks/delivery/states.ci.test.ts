// Several SQL functions decide whether a webhook can work, and when. This compares each of them with one oracle.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { findWork, type Work } from '../../../src/runtime/drains/find-work.ts'
import { claimWebhooks, type Claim, type ClaimRequest } from '../../../src/webhooks/engine/claim/claim.ts'
import { createClaims } from '../../../src/webhooks/engine/claim/small-claim.ts'
import { extent } from '../../support/extent.ts'
import { createRandom } from '../../support/random.ts'
import {
  at,
  combinations,
  hour,
  minute,
  mostStates,
  msOf,
  openStateStore,
  publishedAt,
  type State,
  type StateStore,
  type Stored,
} from './support/states.ts'
import { createWorld, type World } from './support/world.ts'

const [known, unknown] = ['v1.known.x', 'v1.unknown.x']
const leaseMs = 24 * hour

// All columns together have over 300,000 combinations. So there are three groups, each combined in full: the columns that say when
// a webhook has work, those that stop it, and its secrets. Each group has webhooks with a new event, a retry, both and neither.
const states = [
  ...combinations({
    dueAt: [null, -hour, 1000, hour],
    leaseUntil: [null, -minute, 10 * minute],
    slowedUntil: [null, -2 * hour, -hour, 1000, hour],
    saturated: [false, true],
    seenThrough: [null, 1, 2],
    offset: [1, 2],
    tenant: ['acme', null],
    format: ['standard', 'ours'],
    state: ['active'],
    suspended: [false],
    expiresAt: [null],
    sealed: [{}],
  }),
  ...combinations({
    state: ['active', 'paused', 'disabled'],
    suspended: [false, true],
    dueAt: [null, -hour, hour],
    expiresAt: [null, 0, hour],
    offset: [1, 2],
    tenant: ['acme', null],
    format: ['standard', 'ours', 'theirs'],
    leaseUntil: [null],
    slowedUntil: [null],
    saturated: [false],
    seenThrough: [null],
    sealed: [{}],
  }),
  ...combinations({
    sealed: [
      { secret: known, auth: known, headers: known, oldSecret: known, oldSecretUntil: hour },
      { auth: '{}', headers: '{}' },
      { secret: unknown },
      { auth: unknown, headers: known },
      { auth: known, headers: unknown },
      { oldSecret: unknown, oldSecretUntil: hour },
      { oldSecret: unknown, oldSecretUntil: 0 },
    ],
    dueAt: [null, 0],
    offset: [1, 2],
    tenant: ['acme', null],
    format: ['standard', 'ours'],
    state: ['active'],
    suspended: [false],
    expiresAt: [null],
    leaseUntil: [null],
    slowedUntil: [null],
    saturated: [false],
    seenThrough: [null],
  }),
]
  // During a pause, keep_pause makes the webhook due at its end. Of the pauses that are over and no longer due, one is enough.
  .filter((w) => w.slowedUntil === null || w.slowedUntil === w.dueAt || w.slowedUntil === -2 * hour)
  // Only tenants are suspended.
  .filter((w) => w.tenant !== null || !w.suspended)

function oracle(w: State) {
  const { secret, auth, headers, oldSecret, oldSecretUntil = 0 } = w.sealed
  const isActive = w.state === 'active' && !w.suspended
  const hasExpired = w.expiresAt !== null && w.expiresAt <= 0
  const isHeld = w.leaseUntil !== null && w.leaseUntil > 0
  const canDecrypt = ![secret, auth, headers, oldSecretUntil > 0 && oldSecret].includes(unknown)
  const hasEvent = isActive && w.offset < 2
  const isDue = isActive && w.dueAt !== null && w.dueAt <= 0
  const retryAt = isActive && !isDue ? w.dueAt : null
  const takesEvents = w.dueAt === null || !(w.saturated || w.dueAt === w.slowedUntil)
  // an event that the webhook hasn't seen can bring its next try forward
  const lendsTries = w.seenThrough !== null && retryAt !== null && retryAt > 1000
  const hasWork = isDue || (hasEvent && (takesEvents || (lendsTries && w.seenThrough! < 2)))
  const isWanted = hasWork && !hasExpired && !isHeld && w.format !== 'theirs'
  const isClaimed = isWanted && canDecrypt
  // After a lost worker, review_leases makes a webhook with a format in code due, and wakes those who have that format.
  const isMadeDue =
    w.leaseUntil !== null &&
    !isHeld &&
    w.format !== 'standard' &&
    hasEvent &&
    !isClaimed &&
    w.dueAt !== w.slowedUntil
  const lookAt = earliest([
    w.format === 'theirs' || isMadeDue ? null : retryAt,
    isHeld ? w.leaseUntil : null,
    isClaimed ? leaseMs : null,
  ])
  return {
    isActive,
    hasExpired,
    isHeld,
    hasEvent,
    isDue,
    retryAt,
    takesEvents,
    hasWork,
    isWanted,
    isClaimed,
    lookAt,
  }
}

function earliest(times: (number | null)[]): number | null {
  const given = times.filter((time) => time !== null)
  return given.length === 0 ? null : Math.min(...given)
}

let world: World
let store: StateStore
beforeAll(async () => {
  world = await createWorld()
  store = await openStateStore(world)
})
afterAll(() => world.close())

type Comparison = [webhook: State, found: object, expected: object]

/** Stores `size` states at a time, and fails with the first few for which something else is found than expected. */
async function expectAll(
  all: State[],
  size: number,
  ask: (stored: Stored[]) => Promise<Comparison[]>,
): Promise<void> {
  const random = createRandom('states')
  // the short form has a sample of a long list
  const tried = all.filter(() => random.chance(extent(Math.max(0.3, 100 / all.length), 1)))
  const wrong: string[] = []
  for (let n = 0; n < tried.length && wrong.length < 10; n += size)
    await store.with(tried.slice(n, n + size), async (stored) => {
      for (const comparison of await ask(stored)) {
        const [webhook, found, expected] = comparison.map((part) => JSON.stringify(part))
        if (found !== expected) wrong.push(`${webhook}: ${found} instead of ${expected}`)
      }
    })
  expect(wrong.slice(0, 10)).toEqual([])
}

/** The request of a forwarder that has handed out the first event of each stream, and is woken for the second. */
function requestFor(stored: Stored[]): Required<ClaimRequest> {
  return {
    scope: { streams: stored.map((w) => w.streamId) },
    routed: new Map(stored.map((w) => [w.streamId, w.first])),
    token: crypto.randomUUID(),
    leaseMs,
    isShort: false,
    limit: 100,
    tenantLimit: 300,
    environment: null,
    keyIds: ['other', 'known'],
    formatKeys: stored.filter((w) => w.format !== 'standard').map((w) => `format ${w.id} ours`),
    read: { events: 32, bytes: 1_000_000, positions: {} },
  }
}

/** What a claim that looks at all kinds of work has to say. */
function compareClaim(stored: Stored[], claim: Claim | Work): Comparison[] {
  const lookAt = earliest(stored.map((w) => oracle(w).lookAt))
  return stored.map((w) => {
    const { isWanted, isClaimed } = oracle(w)
    const isFound = claim.webhooks.some(({ id }) => id === w.id)
    return [
      w,
      { isClaimed: isFound, isUnreadable: claim.unreadable.includes(w.id), lookAt: claim.nextDueInMs },
      { isClaimed, isUnreadable: isWanted && !isClaimed, lookAt },
    ]
  })
}

it('the small claim takes a webhook for a new event, and leaves all other cases to the full claim', async () => {
  let claimedAsSmall = 0
  // Each state needs a claim of its own, which is slow. Only the full claim reads `seen_through`, so fewer states vary it here.
  const asked = states.filter((w) => w.seenThrough === null || (w.tenant !== null && w.leaseUntil === null))
  await expectAll(asked, 1, async (stored) => {
    const w = stored[0]!
    const { isActive, isHeld, hasEvent, takesEvents, isClaimed } = oracle(w)
    const claim = await createClaims(store.db)(requestFor(stored))
    const isSeen = isActive && w.tenant !== null && w.format !== 'theirs'
    const hasNews = isSeen && hasEvent && !isHeld
    const needsFull = w.tenant === null ? isActive : isActive && w.leaseUntil !== null && !isHeld
    const isSmall = !needsFull && (!hasNews || (takesEvents && isClaimed))
    if (!isSmall && !claim.isSmall) return compareClaim(stored, claim)
    claimedAsSmall += claim.webhooks.length
    return [
      [
        w,
        { isSmall: claim.isSmall, isClaimed: claim.webhooks.length > 0, lookAt: claim.nextDueInMs },
        { isSmall, isClaimed: hasNews, lookAt: isSeen && !hasNews ? (w.leaseUntil ?? w.dueAt) : null },
      ],
    ]
  })
  expect(claimedAsSmall).toBeGreaterThan(0)
})

it.each(['some', 'all'])('the full claim for %s streams takes the webhooks that can work', (streams) =>
  expectAll(states, mostStates, async (stored) => {
    const request = requestFor(stored)
    if (streams === 'all') request.scope = { streams }
    return compareClaim(stored, await claimWebhooks(store.db, request))
  }),
)

it('a drain takes the webhooks that can work', () =>
  expectAll(states, mostStates, async (stored) => {
    const { token, limit, keyIds = [], formatKeys = [] } = requestFor(stored)
    const request = {
      environment: null,
      keyIds,
      formatKeys,
      streamIds: null,
      drain: token,
      maxDrains: 1,
      busy: false,
      cronTimeoutMs: null,
      token,
      leaseMs,
      limit,
      timeoutMs: minute,
      pageEvents: 1,
      pageBytes: 1_000_000,
      webhookIds: [],
      readyCount: 1,
    }
    return compareClaim(stored, (await findWork(store.db, request, null)) as Work)
  }))

it.each([false, true])(
  'W11: an app is woken if its webhooks have work (old rows in the backlog: %s)',
  (hasOldRows) =>
    expectAll(
      states.filter((w) => w.format !== 'standard'),
      mostStates,
      async (stored) => {
        if (hasOldRows)
          await store.sql(`insert into millrace.backlog (webhook_id, format)
          select id, millrace.format_key(stream_id, format) from millrace.webhooks`)
        await store.sql(`select millrace.refresh_backlog(null, '36 hours', '{}')`)
        const rows = await store.sql<{ id: string; waits: boolean; lookAt: number | null }>(
          `select w.id, f.o_since is not null as waits, ${msOf('f.o_next_at')} as "lookAt"
        from millrace.webhooks w, millrace.format_work(millrace.format_key(w.stream_id, w.format)) f`,
        )
        return stored.map((w) => {
          const { isHeld, hasEvent, isDue, retryAt, hasWork } = oracle(w)
          // Disagrees: an expired subscription waits too, although no claim takes it.
          const waits = hasWork && !isHeld
          // a worker tells nobody when it gives a webhook back
          const workerAt = hasEvent || hasOldRows ? 2000 : isDue ? w.leaseUntil : null
          const found = rows.find(({ id }) => id === w.id)!
          return [w, found, { id: w.id, waits, lookAt: earliest([retryAt, isHeld ? workerAt : null]) }]
        })
      },
    ),
)

it('the backlog keeps a webhook with an event, for the time when it takes events', () =>
  expectAll(states, mostStates, async (stored) => {
    await store.sql(`select millrace.move_in_backlog(array(select id from millrace.webhooks))`)
    const rows = await store.sql<{ id: string; dueAt: number }>(
      `select webhook_id as id, ${msOf('due_at')} as "dueAt" from millrace.backlog`,
    )
    return stored.map((w) => {
      const { hasEvent, retryAt, takesEvents } = oracle(w)
      // a worker may change the retry before it gives the webhook back
      const dueAt = takesEvents || w.leaseUntil !== null ? 0 : (retryAt ?? 0)
      return [w, rows.filter(({ id }) => id === w.id).map((row) => row.dueAt), hasEvent ? [dueAt] : []]
    })
  }))

it('a webhook is stalled from the time when it could have worked, whoever holds it or lacks its key', () =>
  expectAll(states, mostStates, async (stored) => {
    const before = at(-30 * minute)
    const [found] = await store.sql<{
      behind: string[]
      overdue: string[]
      since: Record<string, number> | null
    }>(
      `select (millrace.webhooks_behind(null, 100)).o_ids as behind, (millrace.webhooks_behind(${before}, 100)).o_ids as overdue,
        (select json_object_agg(o_id, ${msOf('o_since')}) from millrace.stalled_webhooks(${before}, 100)) as since`,
    )
    const { behind, overdue, since } = found!
    return stored.map((w) => {
      const { hasExpired, hasEvent, isDue, takesEvents } = oracle(w)
      // Disagrees: webhooks_behind lists an expired subscription, which only stalled_webhooks leaves out.
      const isOverdue = hasEvent && takesEvents
      const workAt = hasExpired
        ? null
        : earliest([isDue && w.dueAt! < 0 ? w.dueAt : null, isOverdue ? publishedAt : null])
      return [
        w,
        { isBehind: behind.includes(w.id), isOverdue: overdue.includes(w.id), since: since?.[w.id] ?? null },
        {
          isBehind: hasEvent,
          isOverdue,
          since: workAt === null ? null : Math.max(workAt, w.slowedUntil ?? workAt),
        },
      ]
    })
  }))
