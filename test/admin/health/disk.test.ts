import { afterAll, beforeAll, expect, it } from 'vitest'
import { disk } from '../../../src/admin/findings/state-findings.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { readDiskUse } from '../../../src/admin/health/disk.ts'
import { envOf, run } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
let db: Db
beforeAll(async () => {
  server = await startApiServer()
  db = createNodePostgresDb({ url: server.databaseUrl })
})
afterAll(async () => {
  await db.close()
  await server.close()
})

const millrace = (command: string) => run(command.split(' '), { env: envOf(server) })
const about = (bytes: number) => expect.toSatisfy((found: number) => Math.abs(found / bytes - 1) < 0.25)

it("estimates the size and growth of streams from a sample, and doctor's command limits them", async () => {
  expect(await readDiskUse(db)).toMatchObject({ growthBytesPerDay: 0, streams: [] })
  // for 20 days, 300 orders and 100 logins a day, which take 1,200 bytes each
  await db.drizzle.execute(`insert into millrace.events (stream_id, "offset", type, data, published_at)
    select millrace.ensure_stream(case when n % 4 = 0 then 'logins' else 'orders' end), n, 't', to_json(repeat('x', 1050)),
      now() - (8000 - n) / 400.0 * interval '1 day' from generate_series(1, 8000) n`)
  expect(await readDiskUse(db)).toEqual({
    bytes: about(10e6),
    growthBytesPerDay: about(480_000),
    streams: [
      {
        name: 'orders',
        bytes: about(7.2e6),
        bytesPerDay: about(360_000),
        hasRetention: false,
        hasReset: false,
      },
      {
        name: 'logins',
        bytes: about(2.4e6),
        bytesPerDay: about(120_000),
        hasRetention: false,
        hasReset: false,
      },
    ],
  })
  const [, orders, logins] = await disk(db)
  const { out } = await millrace(/`millrace (.*)`/.exec(orders!.text)![1]!)
  expect(out).toBe(
    "✓ orders keeps its events for 30 days, and those that a consumer or webhook hasn't read yet for up to 90 days more\n",
  )
  expect((await disk(db)).slice(1)).toEqual([logins])
  expect((await readDiskUse(db)).growthBytesPerDay).toEqual(about(120_000))

  await db.drizzle.execute('delete from millrace.events where "offset" % 4 <> 0')
  // the free space isn't put down to the stream that is left
  expect((await readDiskUse(db)).streams[0]!.bytes).toBeLessThan(2 * 2.4e6)
})

it('millrace retention changes only what it is given, and refuses unknown streams and bad numbers', async () => {
  await db.drizzle.execute(`select millrace.ensure_stream('audit')`)
  const set = async (flags: string): Promise<unknown> =>
    JSON.parse((await millrace(`retention audit --json ${flags}`)).out)
  expect((await millrace('retention audit')).out).toBe('✓ audit keeps its events forever\n')
  expect(await set('--days 1')).toEqual({ ageMs: 86_400_000, count: null, keepUnread: null })
  expect(await set('--count 5 --keep-unread')).toEqual({ ageMs: 86_400_000, count: 5, keepUnread: true })
  expect(await set('--days none')).toEqual({ ageMs: null, count: 5, keepUnread: true })
  expect(await set('--count none --no-keep-unread')).toEqual({ ageMs: null, count: null, keepUnread: false })
  expect(await set('--reset-keep-unread')).toEqual({ ageMs: null, count: null, keepUnread: null })
  expect((await millrace('retention audit --days 0')).err).toContain('from 1 to 36500')
  expect(await millrace('retention adit --days 1')).toMatchObject({ code: 1, out: '' })
})
