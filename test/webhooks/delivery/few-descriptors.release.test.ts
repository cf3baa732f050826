import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { connect, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { promisify } from 'node:util'
import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { compiled } from '../../support/compiled.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { withKey } from '../../support/encryption.ts'

describe.runIf(process.platform === 'linux')('drains in a process with 128 descriptors', () => {
  let database: TestDatabase
  let store: ReturnType<typeof createMillrace>
  let received: string[]
  beforeEach(async () => {
    received = []
    database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url })
    store = createMillrace({ db, webhooks: { targets: { allowInsecure: true } } })
  })
  afterEach(() => store.close().then(() => database.drop()))

  async function listen(server: Server): Promise<string> {
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  const startEndpoint = (answerMs: number): Promise<string> =>
    listen(
      createServer((request, response) => {
        received.push(request.url!)
        request.resume()
        setTimeout(() => response.end('{"access_token":"token"}'), answerMs)
      }),
    )

  async function runDrains(...args: string[]): Promise<{ warnings: string[]; firstResults: object }> {
    const program = [process.execPath, compiled('test/webhooks/delivery/support/drains-process.ts'), ...args]
    const env = {
      PATH: process.env.PATH,
      DATABASE_URL: database.url,
      ...withKey,
      MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    }
    const { stdout } = await promisify(execFile)(
      'sh',
      ['-c', 'ulimit -n 128 && exec "$@"', 'sh', ...program],
      { env },
    )
    return JSON.parse(stdout) as never
  }

  async function expectNothingRecorded(): Promise<void> {
    const { attempts, deliveries } = store.db.tables
    expect(await runQuery(store.db, sql`select * from ${deliveries}`)).toEqual([])
    expect(await runQuery(store.db, sql`select * from ${attempts} where error is not null`)).toEqual([])
  }

  it('share them, so that none runs out with more origins than descriptors', async () => {
    const paths = Array.from({ length: 300 }, (_, index) => `/${index}`)
    for (const path of paths)
      await store.webhooks.create({ stream: 'orders', url: (await startEndpoint(200)) + path })
    await store.stream('orders').publish({ type: 'order.paid', data: 1 })
    expect((await runDrains('shared')).warnings).toEqual([])
    expect(received.toSorted()).toEqual(paths.toSorted())
    await expectNothingRecorded()
  })

  it('W8: record nothing if there is none for a connection, a lookup, a token, the proxy or a target', async () => {
    const origin = await startEndpoint(0)
    const proxy = createServer().on('connect', (_, socket) => {
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      pipeline(socket, connect(Number(new URL(origin).port), '127.0.0.1'), socket, () => {})
    })
    const once = { stream: 'orders', maxAttempts: 1 }
    const auth = { type: 'oauth2', tokenUrl: `${origin}/token`, clientId: 'a', clientSecret: 'b' } as const
    await store.webhooks.create({ ...once, url: `${origin}/ordered`, ordering: 'stream' })
    await store.webhooks.create({ ...once, url: `${origin.replace('127.0.0.1', 'localhost')}/named` })
    await store.webhooks.create({ ...once, url: `${origin}/proxied` })
    await store.webhooks.create({ ...once, url: `${origin}/authorized`, auth })
    await store.stream('orders').publishMany([1, 2].map((data) => ({ type: 'order.paid', data })))
    const queue = store.queue('mail')
    await queue.configure({ target: { url: `${origin}/target` } })
    await queue.send({ data: 1, maxAttempts: 1 })

    const { warnings, firstResults } = await runDrains('starved', await listen(proxy))
    const ofWebhooks = ['/ordered', '/named', '/proxied', '/authorized']
    const paths = [...ofWebhooks, '/token', '/target']
    expect(firstResults).toEqual(Object.fromEntries(paths.map((path) => [path, 'local'])))
    expect(new Set(warnings)).toEqual(new Set([expect.stringContaining('ulimit -n')]))
    expect(received.toSorted()).toEqual([...paths, ...ofWebhooks].toSorted())
    await expectNothingRecorded()
    expect(await queue.deadLetters()).toEqual([])
  })
})
