import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { claimFrom } from './support/claim-from.ts'
import { addEvents, addWebhooks, claimAsDrain, streamIdOf } from './support/customers.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeAll(async () => {
  world = await createWorld()
})
afterAll(() => world.close())

const set = (columns: string) => `update millrace.webhooks set ${columns} where id = 'w1'`
const secret = (expiresAt: string, sealed = 'v1.other.x') =>
  `insert into millrace.webhook_secrets (id, webhook_id, sealed, expires_at) values ('s', 'w1', '${sealed}', ${expiresAt})`
const withCredentials = (columns: string) => set(`credentials_origin = url, ${columns}`)
const everything = ['mine', 'other', 'format orders legacy']

interface Reason {
  /** SQL that gives the webhook this reason. */
  by: string
  /** The reason only holds for a worker that lacks this among its keys. */
  lacks?: string
  /** A due retry is claimed all the same. */
  allowsRetries?: true
}

/** Every reason to leave a webhook alone. */
const reasons: Record<string, Reason> = {
  'is paused': { by: set(`state = 'paused'`) },
  'is disabled': { by: set(`state = 'disabled'`) },
  'is suspended': { by: set('suspended = true') },
  'has expired': { by: set(`expires_at = now() - interval '1 second'`) },
  'another worker holds': {
    by: set(`lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour'`),
  },
  'another worker holds for a retry': {
    by: set(`due_at = now(), lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour'`),
  },
  'has nothing to do': { by: set('"offset" = millrace.last_offset(), due_at = null') },
  'only has a later retry': {
    by: set(`"offset" = millrace.last_offset(), due_at = now() + interval '1 hour'`),
  },
  'is saturated': {
    by: set(`saturated = true, due_at = coalesce(due_at, now() + interval '1 hour')`),
    allowsRetries: true,
  },
  'has an endpoint that asks for a pause': { by: set(`slowed_until = now() + interval '1 minute'`) },
  'has a format of other code': {
    by: `${set(`format = 'legacy'`)}; select millrace.add_to_backlog('{w1}', array[millrace.ensure_stream('orders') || ' legacy'])`,
    lacks: 'format orders legacy',
  },
  'has a secret under another key': { by: secret('null'), lacks: 'other' },
  'has a rotated secret under another key': { by: secret(`now() + interval '1 hour'`), lacks: 'other' },
  'has credentials under another key': {
    by: withCredentials(`auth = '{}', sealed_auth = 'v1.other.x'`),
    lacks: 'other',
  },
  'has secret headers under another key': {
    by: withCredentials(`sealed_headers = 'v1.other.x'`),
    lacks: 'other',
  },
}

/** These look like a reason, and are none. */
const noReasons = {
  'whose lease has ended': set(`lease_token = gen_random_uuid(), lease_until = now() - interval '1 second'`),
  'whose secret is not encrypted': secret('null', 'whsec_x'),
  'only once that has both a retry and a new event': set('due_at = now()'),
  'that expires later': set(`expires_at = now() + interval '1 hour'`),
  'that was saturated, and has no retry left': set('saturated = true'),
  'whose unreadable secret has expired': secret(`now() - interval '1 second'`),
}

async function claimAsForwarder(
  scope: 'all' | 'small' | 'stream' | 'ids' | 'none',
  keyIds: string[],
  room: number,
): Promise<string[]> {
  const id = await streamIdOf(world)
  const streams = { all: 'all', small: [id], stream: [id] }[scope] ?? []
  const { webhooks } = await claimFrom(world, 0, {
    scope: { streams, webhooks: scope === 'ids' ? ['w1', 'w2'] : [], isDue: scope !== 'small' },
    keyIds,
    formatKeys: keyIds.filter((key) => key.startsWith('format ')),
    limit: room,
    tenantLimit: 3 * room,
  })
  return webhooks.map((webhook) => webhook.id)
}

const listed = `select millrace.refresh_backlog(null, '36 hours', '{}')`
const due = `${listed}; delete from millrace.backlog; update millrace.webhooks set due_at = now()`
/** Every way on which a claim comes to a webhook. */
const ways = [
  { way: 'a forwarder, for a new event', before: '', scope: 'stream' },
  { way: 'a small claim', before: '', scope: 'small' },
  { way: 'a forwarder, after a change', before: '', scope: 'ids' },
  { way: 'a forwarder, from the backlog', before: listed, scope: 'all' },
  { way: 'a forwarder, for a retry', before: due, scope: 'none' },
  { way: 'a drain, from the backlog', before: listed, scope: null },
  { way: 'a drain, for a retry', before: due, scope: null },
] as const

/** Two webhooks with work. The SQL changes the first. */
async function prepareTwo(tenant: string, change: string): Promise<void> {
  const tables = ['webhooks', 'webhook_leases', 'events', 'backlog', 'routed_streams']
  await world.sql(tables.map((table) => `delete from millrace.${table}`).join(';'))
  await addWebhooks(world, { name: 'w', count: 2, tenant })
  await addEvents(world, { name: 'w', tenant })
  await world.sql(change)
}

describe.each(ways)('$way,', ({ before, scope }) => {
  async function claim(lacks?: string, room = 5): Promise<string[]> {
    const keyIds = everything.filter((id) => id !== lacks)
    return (
      await (scope === null ? claimAsDrain(world, room, keyIds) : claimAsForwarder(scope, keyIds, room))
    ).toSorted()
  }

  describe.each([
    ["a tenant's webhook", `'acme'`],
    ['a webhook for all', 'null'],
  ])('and %s:', (_, tenant) => {
    const prepare = (change: string) => prepareTwo(tenant, `${before}; ${change}`)

    it.each(Object.entries(reasons))(
      'leaves one alone that %s',
      async (_name, { by, lacks, allowsRetries }) => {
        await prepare(by)
        expect(await claim(lacks)).toEqual(allowsRetries && before === due ? ['w1', 'w2'] : ['w2'])
        // a worker that lacks nothing still finds it
        expect(await claim()).toEqual(lacks === undefined ? [] : ['w1'])
      },
    )

    it.each(Object.entries(noReasons))('takes one %s', async (_name, change) => {
      await prepare(change)
      expect(await claim('other')).toEqual(['w1', 'w2'])
    })

    it('leaves one alone for which it has no room', async () => {
      await prepare('')
      const taken = await claim(undefined, 1)
      // the trigger keep_pause makes the setup's own updates lock their rows
      const neverLocked = await world.sql(
        `select from millrace.webhooks where lease_token is null and xmax in ('0', xmin)`,
      )
      expect([taken, neverLocked, await claim()].map(({ length }) => length)).toEqual([1, 1, 1])
    })

    it('leaves those of another environment alone, as a forwarder', async () => {
      await prepare(`update millrace.installation set environment = 'staging'`)
      const meanwhile = await claim()
      await world.sql('update millrace.installation set environment = null')
      // a drain checks that before its claim
      expect(meanwhile).toEqual(scope === null ? ['w1', 'w2'] : [])
    })

    it('leaves one with a long timeout to forwarders', async () => {
      await prepare(set('timeout_ms = 90000'))
      expect(await claim()).toEqual(scope === null ? ['w2'] : ['w1', 'w2'])
    })

    it('leaves one alone while it is locked', async () => {
      await prepare('')
      const other = await world.transaction(`select from millrace.webhooks where id = 'w1' for update`)
      const meanwhile = await claim()
      await other.query('rollback')
      expect([meanwhile, await claim()]).toEqual([['w2'], ['w1']])
    })
  })
})

// a forwarder may take it, because its lane can wait
it.each([`'acme'`, 'null'])(
  'a drain leaves a webhook for %s alone whose event is behind an open publish',
  async (tenant) => {
    await prepareTwo(tenant, set('"offset" = millrace.last_offset()'))
    const other = await world.transaction(
      `select millrace.append('orders', '{a}', '{k}', '{1}', '{NULL}', null, null)`,
    )
    await addEvents(world, { name: 'w', tenant })
    await world.sql(`select millrace.wake_webhook('w1')`)
    const meanwhile = await claimAsDrain(world, 5)
    await other.query('rollback')
    expect([meanwhile, await claimAsDrain(world, 5)]).toEqual([['w2'], ['w1']])
  },
)
