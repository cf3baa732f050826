import { unreadBy, type Model, type ModelEvent, type ModelReader } from './model.ts'

export const minuteMs = 60_000
/** The first is busy, and the last never has an event. */
const tenants = ['busy', 'busy', 'busy', 'busy', 'rare', 'rarer', 'quiet']
const types = ['order.paid', 'order.sent', 'order_note']

type Operation = (model: Model) => Promise<unknown>

const orders = ({ platform }: Model) => platform.store.stream('orders')
const lastOffset = ({ events }: Model): number => events.at(-1)?.offset ?? 0

function withReader(
  kind: ModelReader['kind'],
  act: (model: Model, reader: ModelReader) => unknown,
): Operation {
  return async (model) => {
    // one with a filter only knows what it leaves out while it reads
    const readers = model.readers.filter((reader) => reader.kind === kind && reader.endpoint !== 'picky')
    if (readers.length > 0) await act(model, model.random.pick(readers))
  }
}

async function publish(model: Model): Promise<void> {
  const { random, platform } = model
  const events = Array.from({ length: random.whole(1, 6) }, () => ({
    ...{ type: random.pick(types), tenant: random.pick(tenants.slice(0, -1)) },
    ...{ key: `k${random.whole(0, 3)}`, data: model.published++ },
  }))
  const { offsets } = await orders(model).publishMany(events)
  const at = platform.now
  model.events.push(
    ...events.map(({ data, type, tenant }, n) => ({ number: data, type, tenant, at, offset: offsets[n]! })),
  )
}

export async function addWebhook(
  model: Model,
  endpoint = `e${model.platform.now}-${model.readers.length}`,
): Promise<void> {
  const { random, platform } = model
  const tenant = random.pick([null, null, ...tenants.slice(3)])
  const prefix = random.pick(['', '', 'order.', 'order_'])
  const [isPicky, triesOnce, after] = [endpoint === 'picky', random.chance(0.2), lastOffset(model)]
  const { id } = await platform.webhook(endpoint, {
    ...{ tenant, from: after, ordering: random.pick(['key', 'none', 'stream'] as const) },
    ...(prefix !== '' && { types: [`${prefix}*`] }),
    ...(isPicky && { filter: { type: ['order.paid'] } }),
    ...(triesOnce ? { maxAttempts: 1 } : { maxAttempts: 40, scheduleMs: [0, 9 * minuteMs] }),
  })
  const ends = (status: number): boolean => status === 200 || (triesOnce && status === 500)
  const givenUp = new Set<number>()
  model.readers.push({
    ...{ kind: 'webhook', name: id, endpoint, tenant, givenUp, missed: { least: 0, most: 0 } },
    matches: (event) =>
      event.offset > after && event.type.startsWith(prefix) && (tenant ?? event.tenant) === event.tenant,
    isDone: (event) =>
      givenUp.has(event.offset) ||
      (isPicky && event.type !== 'order.paid' && event.at < platform.now) ||
      platform.endpoints.at(endpoint).some(({ data, status }) => data === event.number && ends(status)),
    isDead: (event) =>
      givenUp.has(event.offset) ||
      (triesOnce &&
        platform.endpoints.at(endpoint).some(({ data, status }) => data === event.number && status === 500)),
  })
}

export async function addConsumer(model: Model): Promise<void> {
  const name = model.random.pick(['audit', 'billing', 'search'])
  if (model.readers.some((reader) => reader.name === name)) return
  const reader: ModelReader = {
    ...{ kind: 'consumer', name, offset: 0, missed: { least: 0, most: 0 } },
    matches: () => true,
    isDone: ({ offset }: ModelEvent) => offset <= reader.offset!,
  }
  await orders(model).consumer(name).save(0)
  model.readers.push(reader)
}

export async function configure(model: Model): Promise<void> {
  const { random } = model
  const limit = random.chance(0.6) ? { ageMs: 5 * minuteMs, count: null } : { ageMs: null, count: 4 }
  const retention = await orders(model).configure({
    ...limit,
    keepUnread: random.pick([null, null, null, true, false]),
  })
  model.retention = { ...retention, since: model.platform.now }
}

/** Begins with the default, and with paused webhooks, so that even a short run has holds. */
export async function fallBehind(model: Model): Promise<void> {
  const retention = await orders(model).configure({ ageMs: null, count: 4, keepUnread: null })
  model.retention = { ...retention, since: model.platform.now }
  for (const { kind, name, endpoint } of model.readers)
    if (kind === 'webhook' && endpoint !== 'picky' && model.random.chance(0.7))
      await model.platform.store.webhooks.pause(name)
}

function forget(model: Model, reader: ModelReader): void {
  model.readers = model.readers.filter((other) => other !== reader)
}

async function giveUp(model: Model, reader: ModelReader): Promise<void> {
  const { webhooks } = model.platform.store
  if (unreadBy(reader, model.events).length === 0) {
    await webhooks.pause(reader.name)
    await publish(model)
  }
  const waiting = unreadBy(reader, model.events)
  if (waiting.length === 0) return
  const { offset } = model.random.pick(waiting)
  await webhooks.giveUp(reader.name, offset)
  reader.givenUp!.add(offset)
}

/** Suspends or resumes a webhook's tenant. */
function changeTenant(change: 'suspend' | 'resume'): Operation {
  return withReader('webhook', ({ platform, readers }, { tenant }) => {
    const hasPicky = readers.some((other) => other.endpoint === 'picky' && other.tenant === tenant)
    return tenant && !hasPicky && platform.store.tenants[change](tenant)
  })
}

/** Deploys the job under its other name, which every second time is a revert. Events arrive while no process runs. */
async function rename(model: Model, reader: ModelReader): Promise<void> {
  const { release, platform } = model
  reader.name = release.job = release.job === 'receipt' ? 'receipt-2' : 'receipt'
  release.env.VERCEL_DEPLOYMENT_ID = `at-${platform.now}`
  for (const process of platform.running) process.kill()
  await publish(model)
}

/** What can happen, each with its weight. */
export const operations: Record<string, [weight: number, Operation]> = {
  publish: [8, publish],
  configure: [1, configure],
  addWebhook: [1, addWebhook],
  addConsumer: [1, addConsumer],
  pause: [2, withReader('webhook', ({ platform }, { name }) => platform.store.webhooks.pause(name))],
  resume: [2, withReader('webhook', ({ platform }, { name }) => platform.store.webhooks.resume(name))],
  fail: [
    2,
    withReader('webhook', ({ failures, random }, { endpoint }) =>
      failures.set(endpoint!, random.pick([500, 500, 410])),
    ),
  ],
  suspend: [2, changeTenant('suspend')],
  resumeTenant: [2, changeTenant('resume')],
  slowDown: [2, withReader('webhook', ({ slow }, { endpoint }) => slow.add(endpoint!))],
  giveUp: [3, withReader('webhook', giveUp)],
  rename: [3, withReader('job', rename)],
  recover: [1, withReader('webhook', ({ failures }, { endpoint }) => failures.delete(endpoint!))],
  deleteWebhook: [
    1,
    withReader('webhook', (model, reader) =>
      model.platform.store.webhooks.delete(reader.name).then(() => forget(model, reader)),
    ),
  ],
  consume: [
    2,
    withReader('consumer', async (model, reader) => {
      const consumer = orders(model).consumer(reader.name)
      reader.offset = await consumer.save((await consumer.read({ limit: model.random.whole(1, 9) })).next)
    }),
  ],
  rewind: [
    1,
    withReader(
      'consumer',
      async (model, reader) => (reader.offset = await orders(model).consumer(reader.name).seek(0)),
    ),
  ],
  deleteConsumer: [
    1,
    withReader('consumer', (model, reader) =>
      orders(model)
        .consumer(reader.name)
        .delete()
        .then(() => forget(model, reader)),
    ),
  ],
  trim: [
    1,
    async (model) => {
      model.trimmed = model.events.length === 0 ? 0 : model.random.pick(model.events).offset
      await orders(model).trim(model.trimmed)
    },
  ],
}
