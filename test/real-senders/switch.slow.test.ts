// Runs the code of docs/choosing/migrate-webhooks.md, beside a small sender of the company's own.
import { createHmac } from 'node:crypto'
import { asc, eq, gt, sql } from 'drizzle-orm'
import { drizzle, type NodePgDatabase } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { useApps } from '../app/support/apps.ts'
import { blocksOf } from '../docs/support/code-blocks.ts'
import { recipeOf, runRecipe } from '../docs/support/run-recipe.ts'
import { createGate, startReceiver, type ReceivedRequest } from '../support/receiver.ts'
import {
  createTables,
  customers,
  endpoints,
  oldRequest,
  runOldSender,
  sendTheOldWay,
  type Endpoint,
  type Event,
  type Sent,
  type Tx,
} from './support/old-sender.ts'

interface Guide {
  findWebhook(row: Endpoint): Promise<string | undefined>
  saveWebhook(tx: Tx, row: Endpoint): Promise<void>
  removeWebhook(tx: Tx, row: Endpoint): Promise<void>
  importEndpoints(): Promise<void>
  differences(row: Endpoint, event: Event, sent: Sent): Promise<string[]>
  emit(tx: Tx, event: Event): Promise<void>
}

const page = 'choosing/migrate-webhooks.md'
const apps = useApps()
let pool: pg.Pool
let db: NodePgDatabase

beforeAll(async () => {
  pool = new pg.Pool({ connectionString: apps.url(), options: '-c search_path=public' })
  // dropping the database ends its sessions
  pool.on('error', () => {})
  db = drizzle({ client: pool })
  await db.execute(createTables)
})
afterAll(() => pool.end())

/** A customer with these endpoints, before the import, and a started app with the code of the guide. */
async function startCompany(customer: string, names: string[]) {
  const receiver = await startReceiver()
  onTestFinished(receiver.close)
  const app = apps.create()
  const blocks = blocksOf(`docs/${page}`).filter(({ language }) => language === 'ts')
  const guide = await runRecipe<Guide>(
    blocks.map(({ code }) => code).join('\n'),
    { app, db, customers, endpoints, sendTheOldWay, createHmac, asc, eq, gt },
    '{ findWebhook, saveWebhook, removeWebhook, importEndpoints, differences, emit }',
  )
  await app.start()
  const rowOf = (name: string): Endpoint => ({
    ...{ id: `${customer}-${name}`, customer, url: `${receiver.url}/${name}` },
    ...{ types: null, secret: `secret of ${name}`, enabled: true },
  })
  await db.insert(customers).values({ id: customer, sender: 'old' })
  await db.insert(endpoints).values(names.map(rowOf))
  const eventOf = (id: string): Event => ({
    ...{ type: 'invoice.paid', tenant: customer, key: 'invoice' },
    ...{ data: { note: 'Zoë', total: 42 }, headers: { id } },
  })
  const switchTo = (sender: 'old' | 'millrace'): Promise<unknown> =>
    pool.query(recipeOf(page, 'update customers').replace('millrace', sender).replace('org_123', customer))
  return { ...guide, webhooks: app.store.webhooks, receiver, rowOf, eventOf, switchTo }
}

/** Runs the work in a transaction, and leaves that open until the returned function is called. */
async function leaveOpen(work: (tx: Tx) => Promise<unknown>): Promise<() => Promise<void>> {
  const [worked, mayCommit] = [createGate(), createGate()]
  const ended = db.transaction(async (tx) => {
    await work(tx)
    worked.open()
    await mayCommit.opened
  })
  onTestFinished(mayCommit.open)
  await Promise.race([worked.opened, ended])
  return () => (mayCommit.open(), ended)
}

function idOf({ body }: ReceivedRequest): string {
  return (JSON.parse(body.toString()) as { id: string }).id
}

function isSigned({ headers, body, path }: ReceivedRequest): boolean {
  const hmac = createHmac('sha256', `secret of ${path.slice(1)}`)
  return headers['x-acme-signature'] === hmac.update(`${headers['x-acme-timestamp']}.${body}`).digest('hex')
}

const isFromMillrace = ({ headers }: ReceivedRequest): boolean => 'webhook-id' in headers

it('the webhooks end up like the table, whatever customers edit before, during and after the import', async () => {
  const names = ['kept', 'early', 'moved', 'deleted', 'rotated', 'disabled', 'off']
  const { rowOf, eventOf, webhooks, ...guide } = await startCompany('edits', names)
  const editing = (name: string, change: Partial<Endpoint>) => async (tx: Tx) => {
    const [row] = await tx
      .update(endpoints)
      .set(change)
      .where(eq(endpoints.id, rowOf(name).id))
      .returning()
    await (row!.enabled ? guide.saveWebhook : guide.removeWebhook)(tx, row!)
  }
  await db.transaction(editing('early', { types: ['invoice.paid'] }))
  await db.transaction(editing('off', { enabled: false }))
  const commits = [
    await leaveOpen(async (tx) => {
      await tx.delete(endpoints).where(eq(endpoints.id, rowOf('deleted').id))
      await guide.removeWebhook(tx, rowOf('deleted'))
    }),
    await leaveOpen(async (tx) => {
      await tx.insert(endpoints).values(rowOf('added'))
      await editing('moved', { url: rowOf('elsewhere').url })(tx)
      await guide.saveWebhook(tx, rowOf('added'))
    }),
  ]
  const imported = guide.importEndpoints()
  const waiting = sql`select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await expect.poll(async () => (await db.execute(waiting)).rowCount).toBeGreaterThan(0)
  for (const commit of commits) await commit()
  await imported
  await db.transaction(
    editing('rotated', { secret: 'another', url: rowOf('new').url, types: ['invoice.paid'] }),
  )
  await db.transaction(editing('rotated', { types: null }))
  await db.transaction(editing('disabled', { enabled: false }))
  await guide.importEndpoints()

  const rows = (await db.select().from(endpoints)).filter((row) => row.customer === 'edits' && row.enabled)
  const shown = ({ url, types }: Pick<Endpoint, 'url' | 'types'>): string => `${url} ${types}`
  expect(rows).toHaveLength(5)
  expect((await webhooks.list({ tenant: 'edits' })).webhooks.map(shown).sort()).toEqual(
    rows.map(shown).sort(),
  )
  for (const row of rows) {
    const sent = oldRequest(row, eventOf('e1'), 1, new Date())
    expect(await guide.differences(row, eventOf('e1'), sent)).toEqual([])
  }
})

it('saving an endpoint resumes its webhook after a 410, and leaves a paused one paused', async () => {
  const { rowOf, eventOf, receiver, webhooks, ...guide } = await startCompany('gone', ['old'])
  await guide.importEndpoints()
  await guide.switchTo('millrace')
  const id = (await guide.findWebhook(rowOf('old')))!
  const stateOf = async (): Promise<string> => (await webhooks.get(id)).state
  const correct = (): Promise<void> =>
    db.transaction((tx) => guide.saveWebhook(tx, { ...rowOf('old'), url: rowOf('new').url }))
  await webhooks.update(id, { scheduleMs: [0, 0] })
  receiver.answer(({ path }) => ({ status: path === '/old' ? 410 : 200 }))
  await db.transaction((tx) => guide.emit(tx, eventOf('e1')))
  await expect.poll(stateOf).toBe('disabled')
  await correct()
  expect(await stateOf()).toBe('active')
  const requests = await receiver.waitFor(2)
  expect(requests.map((request) => `${request.path} ${idOf(request)}`)).toEqual(['/old e1', '/new e1'])
  await webhooks.pause(id)
  await correct()
  expect(await stateOf()).toBe('paused')
})

it('an endpoint without a tenant is copied, and gets the events that have none', async () => {
  const { rowOf, eventOf, ...guide } = await startCompany('nobody', ['all'])
  const row = { ...rowOf('all'), customer: null as never }
  await db.transaction((tx) => guide.saveWebhook(tx, row))
  onTestFinished(() => db.transaction((tx) => guide.removeWebhook(tx, row)))
  const event = { ...eventOf('e1'), tenant: undefined as never }
  expect(await guide.differences(row, event, oldRequest(row, event, 1, new Date()))).toEqual([])
})

it('the comparison names what differs, and sends nothing', async () => {
  const { rowOf, eventOf, receiver, ...guide } = await startCompany('compared', ['one'])
  const [row, event, time] = [rowOf('one'), eventOf('e1'), new Date('2020-02-02T02:02:02.222Z')]
  const compare = (sent: Sent): Promise<string[]> => guide.differences(row, event, sent)
  const sent = oldRequest(row, event, 3, time)
  expect(await compare(sent)).toEqual(['no request'])
  await guide.importEndpoints()
  expect(await compare(sent)).toEqual([])
  expect(await compare(oldRequest({ ...row, secret: 'other' }, event, 3, time))).toEqual(['X-Acme-Signature'])
  expect(await compare({ ...sent, url: `${row.url}/`, body: `${sent.body}\n` })).toEqual(['url', 'body'])
  expect(receiver.requests).toEqual([])
})

it('each event arrives exactly once while a customer is switched, switched back, and switched again', async () => {
  const { eventOf, receiver, switchTo, emit, webhooks, ...guide } = await startCompany('busy', ['one', 'two'])
  await guide.importEndpoints()
  for (const { id } of (await webhooks.list({ tenant: 'busy' })).webhooks)
    await webhooks.update(id, { scheduleMs: [0, 0], maxAttempts: 50 })
  const committed: string[] = []
  const accepted: ReceivedRequest[] = []
  /** The endpoints refuse these events, so that each sender has retries when it stops getting events. */
  const refused = new Set(['retried by old', 'retried by Millrace'])
  const heldBack = createGate()
  receiver.answer((request) => {
    if (!isSigned(request)) return { status: 401 }
    if (refused.has(idOf(request)))
      return { status: 503, ...(isFromMillrace(request) && { until: heldBack.opened }) }
    accepted.push(request)
    return {}
  })
  let count = 0
  async function write(send: Guide['emit'], id = `e${count++}`): Promise<void> {
    await db.transaction((tx) => send(tx, { ...eventOf(id), key: id }))
    committed.push(id)
  }
  const rollBack = (): Promise<unknown> =>
    expect(db.transaction((tx) => emit(tx, eventOf('undone')).then(() => tx.rollback()))).rejects.toThrow()
  /** Two new deployments and one without `emit` write, and the old sender sends, while the switch commits. */
  async function switchUnderLoad(sender: 'old' | 'millrace'): Promise<void> {
    const commit = await leaveOpen((tx) => emit(tx, eventOf(`open during switch ${count}`)))
    committed.push(`open during switch ${count}`)
    const writers = [emit, emit, sendTheOldWay].map(async (send, writer) => {
      for (let n = 0; n < 4; n++)
        await Promise.all([write(send), writer === 0 && n === 1 && switchTo(sender)])
    })
    await Promise.all([...writers, runOldSender(db), rollBack()])
    await commit()
  }

  await write(emit, 'retried by old')
  await switchUnderLoad('millrace')
  await write(emit, 'retried by Millrace')
  await receiver.waitFor((all) => all.some((one) => idOf(one) === 'retried by Millrace'))
  await switchUnderLoad('old')
  refused.delete('retried by Millrace')
  heldBack.open()
  await switchUnderLoad('millrace')
  refused.clear()
  await expect.poll(() => runOldSender(db)).toBe(0)
  const left = async (): Promise<number[]> =>
    (await webhooks.list({ tenant: 'busy' })).webhooks.map((one) => one.lag + one.retrying + one.blocked)
  await receiver.waitFor(() => accepted.length >= 2 * committed.length)
  await expect.poll(left).toEqual([0, 0])

  for (const path of ['/one', '/two'])
    expect(
      accepted
        .filter((request) => request.path === path)
        .map(idOf)
        .sort(),
    ).toEqual(committed.toSorted())
  const sentBy = (id: string): boolean[] => accepted.filter((one) => idOf(one) === id).map(isFromMillrace)
  expect(sentBy('retried by old')).toEqual([false, false])
  expect(sentBy('retried by Millrace')).toEqual([true, true])
  expect([0, 12, 24].flatMap((at) => sentBy(`open during switch ${at}`)[0])).toEqual([false, true, false])
})

it.each([
  ['a new event can overtake one of the old sender', false, ['second', 'first']],
  ['the order holds if the webhook is paused until the old sender has finished', true, ['first', 'second']],
])('at the switch, %s', async (_, isPaused, order) => {
  const { rowOf, eventOf, receiver, emit, webhooks, ...guide } = await startCompany(`${isPaused}`, ['one'])
  await guide.importEndpoints()
  const id = (await guide.findWebhook(rowOf('one')))!
  await db.transaction((tx) => emit(tx, eventOf('first')))
  if (isPaused) await webhooks.pause(id)
  await guide.switchTo('millrace')
  await db.transaction((tx) => emit(tx, eventOf('second')))
  if (!isPaused) await receiver.waitFor(1)
  await expect.poll(() => runOldSender(db)).toBe(0)
  await webhooks.resume(id)
  expect((await receiver.waitFor(2)).map(idOf)).toEqual(order)
})
