// Each call of the library and the client: a case if it takes a tenant, and otherwise only its name.
import { everything, january, newName, source, yearly, type Case } from './cases.ts'
import type { Shop } from './shop.ts'

/** The objects that have calls. */
export function handlesOf({ app, store, client, orders, report }: Shop): Record<string, object> {
  const { db: _db, notifier: _notifier, ...calls } = store
  const { store: _store, alerts: _alerts, ...ofApp } = app
  return {
    app: ofApp,
    stream: orders,
    consumer: orders.consumer('c'),
    job: report,
    store: calls,
    'store.stream': store.stream('orders'),
    queue: store.queue('q'),
    topic: store.topic('t'),
    client,
    'client.stream': client.stream('orders'),
    'client.consumer': client.stream('orders').consumer('c'),
    'client.job': client.job('report'),
    'client.queue': client.queue('q'),
    'client.topic': client.topic('t'),
  }
}

async function firstOf(items: AsyncIterable<unknown>, count = 1): Promise<unknown[]> {
  const taken = []
  for await (const item of items) if (taken.push(item) === count) break
  return taken
}

/** With the right tenant there is only one event to wait for. */
const eventsOf = (items: AsyncIterable<unknown>, fields: object) => firstOf(items, 'tenant' in fields ? 1 : 2)

async function pageOf(subscription: { tryNext(): Promise<unknown>; close(): void }): Promise<unknown[]> {
  const events = []
  for (let next; (next = await subscription.tryNext());) events.push(next)
  subscription.close()
  return events
}

const named = (prefix: string, cases: Record<string, Case>): Record<string, Case> =>
  Object.fromEntries(Object.entries(cases).map(([name, one]) => [`${prefix}.${name}`, one]))

const ofStreams = (of): Record<string, Case> => ({
  publish: ['labels', (shop, { fields, data }) => of(shop).publish({ type: 'noted', data, ...fields })],
  publishMany: [
    'labels',
    (shop, { fields, data }) => of(shop).publishMany([{ type: 'noted', data, ...fields }]),
  ],
  read: ['reads', (shop, { fields }) => of(shop).read({ after: 0, ...fields })],
  search: ['reads', (shop, { fields }) => of(shop).search({ ...fields })],
})

const ofLibraryStreams = (of): Record<string, Case> => ({
  ...ofStreams(of),
  subscribe: ['reads', (shop, { fields }) => pageOf(of(shop).subscribe({ after: 0, ...fields }))],
})

/** Those that the store and the client both have. */
const ofServices = (of): Record<string, Case> => ({
  'webhooks.create': [
    'grants',
    (shop, { fields }) => of(shop).webhooks.create({ stream: 'orders', url: shop.urlOf('acme'), ...fields }),
  ],
  'webhooks.import': [
    'grants',
    async (shop, { fields }) => {
      const endpoint = { id: newName(), url: shop.urlOf('acme'), ...fields }
      const [result] = await of(shop).webhooks.import('orders', [endpoint])
      if (result.result === 'failed') throw result.error
      return result
    },
  ],
  'webhooks.list': ['reads', (shop, { fields }) => of(shop).webhooks.list({ stream: 'orders', ...fields })],
  'keys.create': [
    'grants',
    (shop, { fields }) =>
      of(shop).keys.create({ name: 'a key', scopes: everything, streams: ['orders'], ...fields }),
  ],
  'keys.list': ['reads', (shop, { fields }) => of(shop).keys.list({ ...fields })],
  'sources.put': [
    'labels',
    (shop, { fields }) => of(shop).sources.put(newName(), { ...source, stream: newName(), ...fields }),
  ],
  'schedules.put': [
    'labels',
    (shop, { fields, data }) =>
      of(shop).schedules.put(newName(), {
        ...yearly,
        target: { kind: 'queue', name: 'later' },
        data,
        ...fields,
      }),
  ],
  'tenants.get': ['finds', (shop, { fields }) => of(shop).tenants.get(fields.tenant)],
  'tenants.put': [
    'finds',
    (shop, { fields }) => of(shop).tenants.put(fields.tenant, { description: '~acme~' }),
  ],
  // the other cases still need acme and its links
  'tenants.suspend': ['finds', (shop, { fields }) => of(shop).tenants.suspend(fields.tenant && 'initech')],
  'tenants.revokeLinks': [
    'finds',
    (shop, { fields }) => of(shop).tenants.revokeLinks(fields.tenant && 'initech'),
  ],
  'tenants.resume': ['finds', (shop, { fields }) => of(shop).tenants.resume(fields.tenant)],
  'tenants.erase': ['finds', (shop, { fields }) => of(shop).tenants.erase(fields.tenant && 'umbrella')],
})

function unlessNotFound(error: { code: string }): null {
  if (error.code === 'NOT_FOUND') return null
  throw error
}

const ofClientRun = (name: string, ...before: unknown[]): [string, Case] => [
  name,
  ['finds', ({ client }, { fields }) => client.job('report')[name](january, ...before, { ...fields })],
]

export const callCases: Record<string, Case> = {
  'store.webhooks.eventDeliveries': [
    'reads',
    async (shop, { fields }) => {
      const pages = []
      for (const offset of shop.offsets.slice(0, 2))
        pages.push(await shop.store.webhooks.eventDeliveries('orders', offset, fields).catch(unlessNotFound))
      return JSON.stringify(pages).replace(/wh_\w+/g, (id) =>
        id === shop.ids.globex!.webhook ? '~globex~' : '~acme~',
      )
    },
  ],
  'app.portalLink': ['grants', ({ app }, { fields }) => app.portalLink(fields.tenant, { stream: 'orders' })],
  ...named('stream', {
    ...ofLibraryStreams(({ orders }) => orders),
    token: ['grants', ({ orders }, { fields }) => orders.token({ ...fields })],
  }),
  ...named(
    'store.stream',
    ofLibraryStreams(({ store }) => store.stream('orders')),
  ),
  ...named('consumer', {
    read: ['reads', ({ orders }, { fields }) => orders.consumer(newName()).read({ ...fields })],
    subscribe: [
      'reads',
      ({ orders }, { fields }) => pageOf(orders.consumer(newName()).subscribe({ ...fields })),
    ],
  }),
  ...named('job', {
    send: ['labels', ({ later }, { fields, data }) => later.send(data, { ...fields })],
    sendMany: ['labels', ({ later }, { fields, data }) => later.sendMany([{ data, ...fields }])],
    schedule: [
      'labels',
      ({ later }, { fields, data }) => later.schedule(newName(), { ...yearly, data, ...fields }),
    ],
    list: ['reads', ({ report }, { fields }) => report.list({ ...fields })],
    get: ['finds', ({ report }, { fields }) => report.get({ ...january, ...fields })],
    result: ['finds', ({ report }, { fields }) => report.result({ ...january, ...fields })],
    output: ['finds', ({ report }, { fields }) => firstOf(report.output({ ...january, ...fields }))],
    readOutput: ['finds', ({ report }, { fields }) => report.readOutput({ ...january, ...fields })],
    token: ['grants', ({ report }, { fields }) => report.token({ ...january, ...fields })],
    signal: [
      'finds',
      ({ later }, { fields, waiting }) => later.signal({ dedupeKey: waiting, ...fields }, 'go', 1),
    ],
    cancel: ['finds', ({ later }, { fields, waiting }) => later.cancel({ dedupeKey: waiting, ...fields })],
    retry: ['finds', ({ later }, { fields, waiting }) => later.retry({ dedupeKey: waiting, ...fields })],
    cancelAll: ['narrows', ({ later }, { fields, waiting }) => later.cancelAll({ key: waiting, ...fields })],
  }),
  ...named(
    'store',
    ofServices(({ store }) => store),
  ),
  ...named('client', {
    ...ofServices(({ client }) => client),
    createToken: ['grants', ({ client }, { fields }) => client.createToken({ stream: 'orders', ...fields })],
    createPortalLink: [
      'grants',
      ({ client }, { fields }) => client.createPortalLink({ stream: 'orders', ...fields }),
    ],
    runs: [
      'reads',
      async ({ client }, { fields }) => marksOfRuns(await client.runs({ job: 'report', ...fields })),
    ],
  }),
  ...named('client.stream', {
    ...ofStreams(({ client }) => client.stream('orders')),
    publishNdjson: [
      'labels',
      ({ client }, { fields, data }) =>
        client.stream('orders').publishNdjson(JSON.stringify({ type: 'noted', data, ...fields })),
    ],
    follow: [
      'reads',
      ({ client }, { fields }) => eventsOf(client.stream('orders').follow({ after: 0, ...fields }), fields),
    ],
  }),
  'client.tenants.previewErasure': [
    'finds',
    ({ client }, { fields }) => client.tenants.previewErasure(fields.tenant),
  ],
  'client.consumer.read': [
    'reads',
    ({ client }, { fields }) =>
      client
        .stream('orders')
        .consumer(newName())
        .read({ ...fields }),
  ],
  ...named('client.job', {
    ...Object.fromEntries([
      ...['get', 'steps', 'readOutput', 'logs', 'attempts'].map((name) => ofClientRun(name)),
      ofClientRun('children', 'parts'),
    ]),
    start: ['labels', ({ client }, { fields, data }) => client.job('later').start({ data, ...fields })],
    list: [
      'reads',
      async ({ client }, { fields }) => marksOfRuns(await client.job('report').list({ ...fields })),
    ],
    output: [
      'finds',
      ({ client }, { fields }) => firstOf(client.job('report').output(january, { ...fields })),
    ],
    token: ['grants', ({ client }, { fields }) => client.job('report').token(january, { ...fields })],
    signal: [
      'finds',
      ({ client }, { fields, waiting }) =>
        client.job('later').signal({ dedupeKey: waiting }, 'go', 1, { ...fields }),
    ],
    cancel: [
      'finds',
      ({ client }, { fields, waiting }) => client.job('later').cancel({ dedupeKey: waiting }, { ...fields }),
    ],
    retry: [
      'finds',
      ({ client }, { fields, waiting }) => client.job('later').retry({ dedupeKey: waiting }, { ...fields }),
    ],
    cancelAll: [
      'narrows',
      ({ client }, { fields, waiting }) => client.job('later').cancelAll({ key: waiting, ...fields }),
    ],
  }),
}

/** A list of runs may leave out their data. */
export const marksOfRuns = ({ runs }: { runs: { tenant: string | null }[] }): string[] =>
  runs.map(({ tenant }) => `~${tenant}~`)

const webhookCalls =
  'update resume seek stopResend recover redrive retry giveUp retryAll rotateSecret delete pause get test challenge deliveries delivery attempts failure history'
const sharedCalls = {
  tenants: 'list',
  schedules: 'resume runNow delete pause get list',
  eventTypes: 'set remove list check',
  sources: 'delete get list',
  keys: 'update revoke',
}
const streamCalls = 'configure trim erase openToAgents info consumer'
const queueCalls =
  'send sendMany update redrive cancel configure ack giveBack retry fail extend claim peek get stats deadLetters failure'

const tenantless: Record<string, string> = {
  app: 'stream job consumer limit source table fetch start close',
  stream: `${streamCalls} preview on`,
  'store.stream': streamCalls,
  consumer: 'save seek delete offset',
  job: 'unschedule',
  queue: `${queueCalls} purgeDeadLetters work`,
  topic: 'publish bind unbind queues',
  store: 'stream queue topic lock notify batch transaction streams queues topics locks close listen deliver',
  'store.webhooks': webhookCalls,
  client:
    'stream streams job jobs queue queues topic topics lock locks activity workers unattendedJobs overview search notify received health',
  'client.webhooks': `${webhookCalls} sign eventDeliveries`,
  'client.session': 'begin get end',
  'client.stream': `${streamCalls} head exists previewRetention`,
  'client.consumer': 'offset delete save rebuild retry seek',
  'client.job': 'stats activity failures retryFailures cancelFailures',
  'client.queue': `${queueCalls} purge`,
  'client.topic': 'publish bind unbind queues',
  ...Object.fromEntries(
    Object.entries(sharedCalls).flatMap(([name, calls]) =>
      ['store', 'client'].map((of) => [`${of}.${name}`, calls]),
    ),
  ),
}

/** The operator's calls that take no tenant. */
export const tenantlessCalls = Object.entries(tenantless).flatMap(([handle, calls]) =>
  calls.split(' ').map((call) => `${handle}.${call}`),
)
