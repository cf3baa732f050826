import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { RedriveProgress } from '../../../src/base/api/redrive.ts'
import { createClient } from '../../../src/client/client.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { addDeadLetters, dieAgain } from '../../support/dead-letters.ts'

let server: ApiServer
beforeAll(async () => void (server = await startApiServer()))
afterAll(() => server.close())

const client = () => createClient({ url: server.url, key: server.rootKey })

async function withDeadLetters(count: number): Promise<string> {
  const { id } = await client().webhooks.create({ stream: 'orders', url: server.url })
  await addDeadLetters(server.db, id, count)
  return id
}

async function post(id: string, body: object): Promise<RedriveProgress> {
  const headers = { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' }
  const init = { method: 'POST', headers, body: JSON.stringify(body) }
  return (await (await fetch(`${server.url}/v1/webhooks/${id}/redrive`, init)).json()) as RedriveProgress
}

describe('a redrive in steps', () => {
  it('says how many remain, and leaves out what has died again', async () => {
    const id = await withDeadLetters(5)
    const { until, ...counts } = await post(id, { limit: 0, until: '2999-01-01T00:00:00Z' })
    expect(counts).toEqual({ redriven: 0, remaining: 5 })
    for (const [redriven, remaining] of [
      [2, 3],
      [2, 1],
      [1, 0],
      [0, 0],
    ]) {
      expect(await post(id, { limit: 2, until })).toEqual({ redriven, remaining, until })
      await dieAgain(server.db)
    }
    expect(await post(id, { until })).toEqual({ redriven: 0 })
    expect(await post(id, {})).toEqual({ redriven: 5 })
  })

  it('sends each dead letter once if several run at the same time', async () => {
    const id = await withDeadLetters(50)
    const counts = await Promise.all([1, 2, 3].map(() => client().webhooks.redrive(id)))
    expect(counts.reduce((sum, count) => sum + count)).toBe(50)
  })

  it('reports its progress in the client, without the events that were trimmed', async () => {
    const id = await withDeadLetters(3)
    await server.db.drizzle.execute(`select millrace.trim_stream('orders', millrace.last_offset() - 2, 1000)`)
    const steps: RedriveProgress[] = []
    expect(await client().webhooks.redrive(id, { onProgress: (step) => steps.push(step) })).toBe(2)
    expect(steps).toMatchObject([
      { redriven: 0, remaining: 2 },
      { redriven: 2, remaining: 0 },
    ])
  })

  it.for([{ limit: -1 }, { limit: 10_001 }, { until: 'soon' }])('refuses %j', async (body) => {
    expect(await post(await withDeadLetters(1), body)).toMatchObject({ code: 'INVALID_INPUT' })
  })

  it('continues after an id in a queue', async () => {
    const queue = createMillrace({ db: server.db }).queue('emails')
    await queue.sendMany([{ data: 1 }, { data: 2 }, { data: 3 }])
    const { messages } = await queue.claim({ limit: 3 })
    await queue.fail(messages.map(({ id, lease }) => ({ id, lease, reason: 'no' })))
    const ids = messages.map(({ id }) => id)
    const { redrive } = client().queue('emails')
    expect(await redrive({ after: ids[0], limit: 1 })).toEqual([ids[1]])
    expect(await redrive({ after: ids[0], ids })).toEqual([ids[2]])
  })
})
