import { findWork } from '../../../../src/runtime/drains/find-work.ts'
import { storeCalls } from '../../../../src/store.ts'
import { claimWebhooks } from '../../../../src/webhooks/engine/claim/claim.ts'
import { urlOf } from '../../../runtime/edge/support/driven-endpoints.ts'
import { leftAlone, operationsOf } from './calls.ts'
import type { Operation, Scene } from './pairs.ts'
import type { Stage } from './stage.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { keyIds } from '../../../support/encryption.ts'

/** A webhook of the stream `orders`, and the offset of its event. */
interface Hook {
  id: string
  tenant: string | undefined
  offset: number
  format: string | undefined
}

/** Of the workers that claim the webhook and then die. */
const leaseMs = 3_000
/** An outcome is in the database this long after its request. */
const savedWithinMs = 400
/** If the app can't take a webhook when it is woken, the forwarder rings again after this time. */
const ringsAgainMs = 2_000
/** With these, a claim takes the format of the stage's app. */
const formatKeys = ['format orders legacy']

const ofWebhooks = operationsOf<Hook>('webhooks', storeCalls.webhooks.calls, {
  create: ({ tenant, format }, { tx }, { store }) =>
    store.webhooks.create(
      orAllTenants({ stream: 'orders', url: urlOf('new'), from: 'start', tenant, format }),
      { tx },
    ),
  async import({ tenant, format }, { tx }, { store }) {
    const endpoint = { id: crypto.randomUUID(), url: urlOf('new'), from: 'start', tenant, format } as const
    const [imported] = await store.webhooks.import('orders', [orAllTenants(endpoint)], { tx })
    if (imported?.result !== 'created') throw new Error(JSON.stringify(imported))
  },
  update: ({ id }, { tx }, { store }) => store.webhooks.update(id, { scheduleMs: [0, 100] }, { tx }),
  pause: ({ id }, { tx }, { store }) => store.webhooks.pause(id, { tx }),
  resume: ({ id }, { tx }, { store }) => store.webhooks.resume(id, { tx }),
  seek: ({ id, offset }, { tx }, { store }) => store.webhooks.seek(id, { offset }, { tx }),
  stopResend: ({ id }, { tx }, { store }) => store.webhooks.stopResend(id, { tx }),
  redrive: ({ id }, { tx }, { store }) => store.webhooks.redrive(id, { tx }),
  retry: ({ id, offset }, { tx }, { store }) => store.webhooks.retry(id, offset, { tx }),
  giveUp: ({ id, offset }, { tx }, { store }) => store.webhooks.giveUp(id, offset, { tx }),
  recover: ({ id }, { tx }, { store }) => store.webhooks.recover(id, { tx }),
  retryAll: ({ id }, { tx }, { store }) => store.webhooks.retryAll(id, { tx }),
  rotateSecret: ({ id }, { tx }, { store }) => store.webhooks.rotateSecret(id, { tx }),
  delete: ({ id }, { tx }, { store }) => store.webhooks.delete(id, { tx }),
  ...leftAlone('list', 'get', 'test', 'challenge', 'failure', 'history'),
  ...leftAlone('deliveries', 'delivery', 'eventDeliveries', 'attempts'),
})

const ofTenants = operationsOf<Hook>('tenants', storeCalls.tenants.calls, {
  suspend: ({ tenant }, { tx }, { store }) => store.tenants.suspend(tenant!, { tx }),
  resume: ({ tenant }, { tx }, { store }) => store.tenants.resume(tenant!, { tx }),
  // an erasure begins like `suspend`, and takes no transaction
  ...leftAlone('list', 'get', 'put', 'revokeLinks', 'erase'),
})

const ofWorkers: Operation<Hook>[] = [
  {
    name: 'publish',
    run: ({ tenant }, { tx }, { store }) =>
      store.stream('orders').publish({ type: 'made', data: 1, tenant }, { tx }),
  },
  {
    name: 'the claim of a forwarder that dies',
    delaysMs: leaseMs,
    run: (_, { db }) =>
      claimWebhooks(db, {
        ...{ scope: { streams: 'all' }, token: crypto.randomUUID() },
        ...{ leaseMs, limit: 10, environment: null, keyIds, formatKeys },
      }),
  },
  {
    name: 'the claim of a drain that dies',
    delaysMs: leaseMs,
    run: (_, { db }) =>
      findWork(
        db,
        {
          ...{
            environment: null,
            keyIds,
            formatKeys,
            streamIds: null,
            drain: crypto.randomUUID(),
            maxDrains: 4,
          },
          ...{ busy: false, cronTimeoutMs: null, token: crypto.randomUUID(), leaseMs, limit: 10 },
          ...{ timeoutMs: 60_000, pageEvents: 1, pageBytes: 1_000, webhookIds: [], readyCount: 1 },
        },
        null,
      ),
  },
]

/** What happens to the webhook after its event was published, as if a worker or a user had done it. */
const states: Record<string, (hook: Hook, stage: Stage) => Promise<unknown>> = {
  'a new event': async () => {},
  'a due retry': (hook, stage) => addDelivery(hook, stage, 'retrying'),
  'a dead letter': (hook, stage) => addDelivery(hook, stage, 'dead'),
  'an event and a pause': ({ id }, { platform }) => platform.quietStore.webhooks.pause(id),
  async 'a resend of a due retry'(hook, stage) {
    await addDelivery(hook, stage, 'retrying')
    await stage.platform.quietStore.webhooks.seek(hook.id, { offset: hook.offset - 1 })
  },
}

function addDelivery({ id, offset }: Hook, { platform }: Stage, state: string): Promise<unknown> {
  return platform.sql(
    `with d as (insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at)
        values ($1, $2, $3, 1, case when $3 = 'retrying' then now() end) returning due_at)
      update millrace.webhooks set "offset" = $2, due_at = (select due_at from d) where id = $1`,
    [id, offset, state],
  )
}

async function arrange({ platform }: Stage, tenant: string | undefined, format?: string): Promise<Hook> {
  await platform.sql(
    'delete from millrace.webhooks; delete from millrace.events; delete from millrace.tenants',
  )
  const { id } = await platform.webhook('shop', { tenant, format })
  const { offset } = await platform.quietStore.stream('orders').publish({ type: 'made', data: 0, tenant })
  return { id, tenant, offset, format }
}

function left(_: Hook, { platform }: Stage): Promise<unknown[]> {
  return platform.sql(`select w.url, x.* from millrace.webhooks w, lateral (
      select 'new' as state from millrace.events e where e.stream_id = w.stream_id and e."offset" > w."offset"
      union all select d.state from millrace.deliveries d where d.webhook_id = w.id and d.state <> 'dead') x
    where w.state = 'active' and not w.suspended`)
}

export const webhookStates: readonly string[] = Object.keys(states)
/** To play each pair in each state, which takes five times as long. */
export const eachStateAlone: (readonly string[])[] = webhookStates.map((state) => [state])

/**
 * @param tenant undefined: the webhook is for all customers. Claims find the two kinds in different ways.
 * @param inTurn the states, each for one pair with its commit and its rollback
 * @param format `legacy`: only the app can deliver, and only the forwarder hears of work
 */
export function webhookScene(
  tenant: string | undefined,
  inTurn: readonly string[],
  format?: 'legacy',
): Scene<Hook> {
  const operations = [...ofWorkers, ...ofWebhooks, ...(tenant === undefined ? [] : ofTenants)]
  let played = 0
  return {
    name: `${tenant === undefined ? 'a' : "a tenant's"} webhook with ${inTurn.join(' or ')}`,
    ways: format === undefined ? ['a process', 'drains'] : ['an app that a forwarder wakes'],
    operations,
    delaysMs: savedWithinMs + (format === undefined ? 0 : ringsAgainMs),
    prepare: async ({ platform }) => void (platform.endpoints.answer = () => ({ afterMs: 1 })),
    async arrange(stage) {
      const hook = await arrange(stage, tenant, format)
      await states[inTurn[Math.floor(played++ / 2) % inTurn.length]!]!(hook, stage)
      return hook
    },
    left,
  }
}
