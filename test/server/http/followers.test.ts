import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createApp } from '../../../src/server/http/app.ts'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker, type Waker } from '../../../src/base/ports/waker.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { spyOn } from '../../work/queues/spied-db.ts'
import { openDb, type OpenDb } from '../../work/queues/support.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'a-root-key-for-these-tests'
const ports = createSystemPorts()

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
})
afterAll(() => open.close())

/** Reads an event stream until it holds a text. */
async function untilHeard(
  response: Response,
  text: string,
): Promise<ReadableStreamDefaultReader<Uint8Array>> {
  const reader = response.body!.getReader()
  const decoder = new TextDecoder()
  for (let heard = ''; !heard.includes(text);) {
    const { done, value } = await reader.read()
    if (done) throw new Error(`ended after ${heard}`)
    heard += decoder.decode(value, { stream: true })
  }
  return reader
}

describe('many who follow a stream', () => {
  it('cost a few reads for each wake, whatever each of them filters (S1)', async () => {
    const { db, calls } = spyOn(open.db)
    const wakers = new Set<Waker>()
    const attach = (): Waker => {
      const waker = createWaker({ ports })
      wakers.add(waker)
      return waker
    }
    const app = createApp({ db, rootKey, ports, targetPolicy: {}, sealer, attach })
    const follow = (query: string, accept: string) =>
      app.request(`/v1/streams/followed/events?${query}`, {
        headers: { authorization: `Bearer ${rootKey}`, accept },
      })
    const publish = (type: string) => publishEvents(open.db, 'followed', [{ type, dataText: '1' }])
    const [first] = (await publish('first')).offsets
    const streams = await Promise.all(
      Array.from({ length: 40 }, (_, at) =>
        follow(`after=${first! - 1}${at % 2 === 0 ? '' : '&type=first,second'}`, 'text/event-stream'),
      ),
    )
    const readers = await Promise.all(streams.map((stream) => untilHeard(stream, '"first"')))
    for (const reader of readers) reader.releaseLock()
    const polls = Array.from({ length: 40 }, () => follow(`after=${first}&wait=30`, 'application/json'))
    const reading = Promise.all(streams.map((stream) => untilHeard(stream, '"second"')))
    await expect.poll(() => wakers.size).toBeGreaterThan(0)
    const reads = (): number => calls('read_events') + calls('read_tails')
    // until all of them have found nothing more
    let before = -1
    await expect
      .poll(() => [before, (before = reads())], { interval: 300, timeout: 10_000 })
      .toSatisfy(([last, now]: number[]) => last === now)
    await publish('second')
    for (const waker of wakers) waker.wake()
    const pages = await Promise.all(polls)
    for (const page of pages) expect(await page.json()).toMatchObject({ events: [{ type: 'second' }] })
    const ended = await reading
    expect(reads() - before).toBeLessThan(15)
    await Promise.all(ended.map((reader) => reader.cancel()))
  })
})

describe('a reader that catches up by server-sent events', () => {
  async function catchUp(stream: string, count: number, dataText: string) {
    const { offsets } = await publishEvents(
      open.db,
      stream,
      Array.from({ length: count }, () => ({ type: 'a', dataText })),
    )
    const { db, calls } = spyOn(open.db)
    const shutdown = new AbortController()
    const app = createApp({ db, rootKey, ports, targetPolicy: {}, sealer, shutdown: shutdown.signal })
    const response = await app.request(`/v1/streams/${stream}/events`, {
      headers: { authorization: `Bearer ${rootKey}`, accept: 'text/event-stream' },
    })
    const reader = response.body!.getReader()
    /** The offsets in the next write; undefined at the end. */
    async function next(): Promise<number[] | undefined> {
      const { done, value } = await reader.read()
      return done
        ? undefined
        : [...new TextDecoder().decode(value).matchAll(/^id: (\d+)$/gm)].map(([, id]) => Number(id))
    }
    expect(await next()).toEqual([0])
    return { offsets, next, calls, end: () => shutdown.abort() }
  }

  it('gets many small events with each statement and write, and no more once its stream is ended (S1)', async () => {
    const { offsets, next, calls, end } = await catchUp('small', 900, '1')
    expect([await next(), await next()]).toEqual([offsets.slice(0, 100), offsets.slice(100, 200)])
    expect(calls('read_events')).toBe(1)
    end()
    // one write may have been waiting
    await next()
    expect(await next()).toBeUndefined()
  })

  it('gets large events one by one, and only as fast as it reads', async () => {
    const { offsets, next, calls, end } = await catchUp('large', 10, JSON.stringify('x'.repeat(200_000)))
    expect([await next(), await next()]).toEqual([[offsets[0]], [offsets[1]]])
    expect(calls('read_events')).toBeLessThanOrEqual(3)
    end()
  })
})

describe('requests that wait', () => {
  it('are bounded for each key and in all, and leave their places when they end', async () => {
    const waitLimits = { perKey: 2, inAll: 3 }
    const app = createApp({ db: open.db, rootKey, ports, targetPolicy: {}, sealer, waitLimits })
    const [one, two] = [
      await createKey(open.db, { name: 'a', scopes: ['read'] }),
      await createKey(open.db, { name: 'b', scopes: ['read'] }),
    ]
    const follow = (key: string) =>
      app.request('/v1/streams/s/events', {
        headers: { authorization: `Bearer ${key}`, accept: 'text/event-stream' },
      })
    const streams = [await follow(one.key), await follow(one.key)]
    const refused = await follow(one.key)
    expect([refused.status, refused.headers.get('retry-after')]).toEqual([429, '1'])
    expect(await refused.json()).toMatchObject({ code: 'TOO_MANY_REQUESTS', limit: 2 })
    streams.push(await follow(two.key))
    expect((await follow(two.key)).status).toBe(429)
    expect((await follow(rootKey)).status).toBe(429)
    const poll = await app.request('/v1/streams/s/events?wait=1', {
      headers: { authorization: `Bearer ${one.key}` },
    })
    expect(poll.status).toBe(429)
    expect(streams.map(({ status }) => status)).toEqual([200, 200, 200])
    await streams[0]!.body!.cancel()
    streams[0] = await follow(one.key)
    expect(streams[0].status).toBe(200)
    await Promise.all(streams.map((stream) => stream.body!.cancel()))
  })

  it('leave room for others, however many tokens an API key issues', async () => {
    const waitLimits = { perKey: 1, inAll: 4 }
    const app = createApp({ db: open.db, rootKey, ports, targetPolicy: {}, sealer, waitLimits })
    const { key } = await createKey(open.db, { name: 'issuer', scopes: ['read'] })
    const follow = async (bearer: string) =>
      app.request('/v1/streams/s/events', {
        headers: { authorization: `Bearer ${bearer}`, accept: 'text/event-stream' },
      })
    const followByToken = async () => {
      const issued = await app.request('/v1/tokens', {
        method: 'POST',
        headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json' },
        // each is another one
        body: JSON.stringify({ stream: 's', expiresInSeconds: (seconds += 1) }),
      })
      return follow(((await issued.json()) as { token: string }).token)
    }
    let seconds = 100
    const streams = [await followByToken(), await followByToken(), await followByToken()]
    expect(streams.map(({ status }) => status)).toEqual([200, 200, 429])
    streams.push(await follow(key))
    expect(streams.at(-1)!.status).toBe(200)
    await Promise.all(streams.map((stream) => stream.body!.cancel()))
  })
})
