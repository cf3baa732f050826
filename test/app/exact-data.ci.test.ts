// Data reaches users' code as it was written, or its write is refused.
import { createHmac } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { App } from '../../src/app/entries/node-app.ts'
import { createClient } from '../../src/client/client.ts'
import { ended, uniqueName, useShop, ways } from '../work/steps/support/app-hosts.ts'
import { rootKey } from './support/apps.ts'

const shop = useShop()
const dataText =
  '{"id":1234567890123456789,"short":42,"ratio":0.12345678901234567890,"large":100000000000000000000}'
const data = { id: '1234567890123456789', short: 42, ratio: 0.12345678901234568, large: 1e20 }
const url = 'http://app.test/millrace'

function clientOf(app: App) {
  return createClient({ url, key: rootKey, fetch: (to, init) => app.fetch(new Request(to, init)) })
}

function post(app: App, path: string, body: string, headers = {}): Promise<Response> {
  const own = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json', ...headers }
  return app.fetch(new Request(url + path, { method: 'POST', headers: own, body }))
}

function publishBySql(stream: string): Promise<unknown> {
  return shop.query(`select millrace.publish_event($1, 'made', $2::text)`, [stream, dataText])
}

describe.each(Object.entries(ways))('in %s', (_, start) => {
  it('S9: a job, its options, its hooks, around and a consumer get a long id as a string', async () => {
    const seen: Record<string, unknown> = {}
    const app = shop.create({
      around(attempt, next) {
        if (attempt.job === job.name) seen.around = attempt.data
        return next()
      },
    })
    const stream = app.stream(uniqueName())
    const job = app.job(
      uniqueName(),
      {
        on: stream.on('made'),
        maxAttempts: 1,
        runOptions: (event) => ((seen.runOptions = event.data), {}),
        onFailure: (run) => void (seen.onFailure = run.data),
        onEnd: (run) => void (seen.onEnd = run.data),
      },
      (run) => {
        seen.job = run.data
        throw new Error('no')
      },
    )
    app.consumer(
      uniqueName(),
      { on: stream.on('made') },
      ({ events }) => void (seen.consumer = events[0].data),
    )
    await start(app)
    await stream.info()
    await publishBySql(stream.name)

    const names = ['job', 'runOptions', 'onFailure', 'onEnd', 'around', 'consumer']
    await expect.poll(() => seen).toEqual(Object.fromEntries(names.map((name) => [name, data])))
  })

  it('S9: so do the input and the signal of a run over HTTP, and what its steps make of them', async () => {
    const app = shop.create()
    const job = app.job(uniqueName(), {}, async ({ data: input, step }) => [
      await step.run('copy', () => ({ input, larger: 1e21 })),
      await step.waitFor('go'),
    ])
    await start(app)
    const { id } = await (await post(app, `/v1/jobs/${job.name}/runs`, `{"data":${dataText}}`)).json()
    await post(app, `/v1/jobs/${job.name}/runs/${id}/signal`, `{"name":"go","value":${dataText}}`)
    expect((await ended(job, id)).result).toEqual([{ input: data, larger: 1e21 }, { value: data }])
  })

  it('R10: a result, a progress or a call that JSON would empty fails the run', async () => {
    const app = shop.create()
    const child = app.job(uniqueName(), {}, () => {})
    const bad = { tags: new Set(['a']) }
    const jobs = [
      () => bad,
      ({ step }) => step.run('it', () => bad),
      ({ step }) => step.transaction('it', () => bad),
      ({ step }) => step.call('it', child, bad),
      ({ step }) => step.callMany('it', child, [bad]),
      ({ progress }) => progress(bad),
      ({ emit }) => emit(bad),
    ].map((run) => app.job(uniqueName(), {}, run))
    await start(app)
    for (const [job, { id }] of await Promise.all(jobs.map(async (one) => [one, await one.send()])))
      expect((await ended(job, id)).error).toContain('at /tags is not JSON-serializable (Set)')
  })
})

it("S9: reads, subscriptions, queues and the client get a long id as a string, also in a provider's body", async () => {
  const app = shop.create()
  const name = uniqueName()
  app.source(name, { provider: 'github', secret: 'right' })
  const [stream, queue, client] = [app.store.stream(name), app.store.queue(name), clientOf(app)]
  await post(app, `/in/${name}`, dataText, {
    'x-github-event': 'push',
    'x-github-delivery': '1',
    'x-hub-signature-256': `sha256=${createHmac('sha256', 'right').update(dataText).digest('hex')}`,
  })
  await client.queue(name).send({ dataText })

  const exact = [{ data, dataText }]
  expect((await stream.read()).events).toMatchObject(exact)
  expect((await client.stream(name).read()).events).toMatchObject(exact)
  for await (const event of stream.subscribe({ after: 0 })) {
    expect([event]).toMatchObject(exact)
    break
  }
  expect(await queue.peek('ready')).toMatchObject(exact)
  expect((await client.queue(name).claim()).messages).toMatchObject(exact)
})

it('refuses to publish, send, schedule or signal what JSON would empty', async () => {
  const app = shop.create()
  const name = uniqueName()
  const checked = app.stream(uniqueName(), { events: { made: z.any() } })
  const job = app.job(uniqueName(), {}, () => {})
  const client = clientOf(app)
  const bad = { user: Promise.resolve('ada') }
  const event = { type: 'made', data: bad }
  const writes = [
    () => app.store.stream(name).publish(event),
    () => app.store.stream(name).publishMany([event]),
    () => checked.publish(event),
    () => app.store.queue(name).send({ data: bad }),
    () => app.store.schedules.put(name, { cron: '0 * * * *', target: { kind: 'queue', name }, data: bad }),
    () => job.send(bad),
    () => job.signal(1, 'go', bad),
    () => client.stream(name).publish(event),
    () => client.queue(name).send({ data: bad }),
    () => client.job(job.name).start({ data: bad }),
  ]
  for (const write of writes)
    await expect(async () => write()).rejects.toThrow('at /user is not JSON-serializable (Promise): await it')
})
