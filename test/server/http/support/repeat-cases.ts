import { sql } from 'drizzle-orm'
import { expect, it } from 'vitest'
import type { RouteName } from '../../../../src/base/api/routes/routes.ts'
import { createClient, type Client } from '../../../../src/client/client.ts'
import type { CreateOptions } from '../../../../src/client/types.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { createSystemPorts, silentLog } from '../../../../src/base/ports/system-ports.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { countStatements } from '../../../webhooks/delivery/support/counting-db.ts'
import { freshName } from '../suite/target.ts'
import { rootKey, wholeApp } from './whole-app.ts'

/** Nothing delivers in these tests. */
export const url = 'https://receiver.example/'

/** A client of an app in this process. */
export function clientOf(
  app: { fetch(request: Request): Response | Promise<Response> },
  key = rootKey,
): Client {
  return createClient({
    url: 'http://millrace.test',
    key,
    fetch: async (to, init) => app.fetch(new Request(to, init)),
  })
}

/** Prepares a call. Its stream, queue and tenant all have the same name. */
type Case = (client: Client, name: string, db: Db) => Promise<(options: CreateOptions) => Promise<unknown>>

export async function startRun(client: Client, name: string, db: Db): Promise<number> {
  await runQuery(db, sql`insert into millrace.queues (name, is_job) values (${name}::text, true)`)
  return (await client.queue(name).send({ data: 1, headers: { [tenantHeader]: name } })).id
}

/** A call of each route that replays. */
export const repeatCases: Partial<Record<RouteName, Case>> = {
  'POST /v1/webhooks': async (client, name) => (options) =>
    client.webhooks.create({ stream: name, tenant: name, url, signature: 'v1a' }, options),
  async 'POST /v1/webhooks/:id/rotate-secret'(client, name) {
    const { id } = await client.webhooks.create({ stream: name, tenant: name, url })
    return (options) => client.webhooks.rotateSecret(id, options)
  },
  'POST /v1/keys': async (client, name) => (options) =>
    client.keys.create({ name, tenant: name, streams: [name], scopes: ['read'] }, options),
  async 'POST /v1/tokens'(client, tenant) {
    await client.createToken({ tenant, stream: tenant })
    return (options) => client.createToken({ tenant, stream: tenant }, options)
  },
  async 'POST /v1/portal-links'(client, tenant) {
    await client.createToken({ tenant, stream: tenant })
    return (options) => client.createPortalLink({ tenant, stream: tenant }, options)
  },
  'PATCH /v1/queues/:queue': async (client, name) => (options) =>
    client.queue(name).configure({ target: { url }, rateLimit: 0.5 }, options),
  'POST /v1/queues/:queue/messages': async (client, name) => (options) =>
    client.queue(name).send({ data: 1, headers: { [tenantHeader]: name } }, options),
  async 'POST /v1/topics/:topic/messages'(client, name) {
    await client.topic(name).bind(name)
    return (options) => client.topic(name).publish([{ data: 1, headers: { [tenantHeader]: name } }], options)
  },
  'POST /v1/locks/:name': async (client, name) => (options) =>
    client.lock(name).acquire({ ttlMs: 600_000, ...options }),
  async 'POST /v1/schedules/:name/run'(client, name) {
    await client.schedules.put(name, { target: { kind: 'queue', name }, cron: '@yearly', data: 1 })
    return (options) => client.schedules.runNow(name, options)
  },
  async 'POST /v1/jobs/:job/runs'(client, name, db) {
    await startRun(client, name, db)
    await runQuery(
      db,
      sql`insert into millrace.jobs (queue_id, deployment_id, declaration) select id, 1, '{}' from millrace.queues where name = ${name}::text`,
    )
    return (options) => client.job(name).start({ data: 1, tenant: name, unchecked: true }, options)
  },
  async 'POST /v1/jobs/:job/runs/:run/signal'(client, name, db) {
    const id = await startRun(client, name, db)
    return (options) => client.job(name).signal(id, 'approved', true, options)
  },
  async 'POST /v1/jobs/:job/runs/:run/retry'(client, name, db) {
    const id = await startRun(client, name, db)
    const { messages } = await client.queue(name).claim()
    await client.queue(name).fail([{ ...messages[0]!, reason: 'broken' }])
    return (options) => client.job(name).retry(id, options)
  },
  async 'POST /v1/jobs/:job/cancel'(client, name, db) {
    await startRun(client, name, db)
    return (options) => client.job(name).cancelAll({ tenant: name }, options)
  },
  async 'POST /v1/jobs/:job/runs/:run/token'(client, name, db) {
    const id = await startRun(client, name, db)
    return (options) => client.job(name).token(id, options)
  },
}

/** Whether a statement creates something, and stores the receipt. */
export const isWrite = (text: string): boolean => text.includes('millrace_saved')

async function countRows(db: Db): Promise<number[]> {
  const tables = ['receipts', 'webhooks', 'webhook_secrets', 'api_keys', 'messages', 'steps', 'events']
  const counts = tables.map((table) => `(select count(*)::integer from millrace.${table}) as ${table}`)
  return Object.values((await runQuery<Record<string, number>>(db, sql.raw(`select ${counts.join()}`)))[0]!)
}

/** Tests each case on a database. */
export function testRepeats(open: () => Db): void {
  it.each(Object.entries(repeatCases))(
    'H1: %s happens once, although its process dies',
    async (_, prepare) => {
      const db = open()
      const spy = countStatements(db)
      const client = clientOf(wholeApp({ db: spy.db, ports: { ...createSystemPorts(), log: silentLog } }))
      const options = { idempotencyKey: freshName() }
      const call = await prepare(client, freshName(), db)
      /** Starts the call, and holds it before or after its write. Returns a function that lets it finish. */
      const hold = (moment: 'before' | 'after'): Promise<() => Promise<unknown>> =>
        new Promise((resolve, reject) => {
          spy[moment](async (text) => {
            if (!isWrite(text)) return
            spy[moment](() => {})
            await new Promise<void>((go) => resolve(() => (go(), answer)))
          })
          const answer = call(options)
          answer.then(() => reject(new Error('the route stores no receipt')), reject)
        })
      const late = await hold('before')
      const first = await hold('after')
      const rows = await countRows(db)
      // for this repeat, the other two could as well have been killed
      const repeated = await call(options)
      expect(await late()).toEqual(repeated)
      expect(await first()).toEqual(repeated)
      expect(await countRows(db)).toEqual(rows)
    },
  )
}
