import { expect, expectTypeOf } from 'vitest'
import { z } from 'zod'
import { giveUp, type CallOutcome } from '../../../src/app/entries/node-app.ts'
import { createClient } from '../../../src/client/client.ts'
import { rootKey } from '../../app/support/apps.ts'
import { uniqueName } from './support/app-hosts.ts'
import { describeBothWays } from './support/both-ways.ts'

describeBothWays((open, it) => {
  it('retries an error that names a callMany, unless it quotes the failure of a child', async () => {
    const { app, start, until } = open()
    const child = app.job(uniqueName(), {}, ({ data }) => {
      if (data === 2) throw giveUp('two')
    })
    const thrown: string[] = []
    const options = { input: z.string(), maxAttempts: 2, backoff: { baseMs: 0 } }
    const parent = app.job(uniqueName(), options, async ({ data, step }) => {
      await step.callMany('sync', child, [1])
      await step.callMany('some', child, [2], { allSettled: true })
      thrown.push(data)
      throw new Error(`after ${data}`)
    })
    const texts = ['step "some": timeout', 'step "some": two', 'step "sync": timeout']
    const runs = await parent.sendMany(texts.map((data) => ({ data })))
    await start()
    for (const run of runs) await until(parent, run, 'failed')
    expect(texts.map((text) => thrown.filter((one) => one === text).length)).toEqual([2, 1, 2])
  })

  it('R17: a parent that fails in another branch starts no more children until it is retried', async () => {
    const { app, start, until } = open()
    const child = app.job(uniqueName(), {}, ({ data, step }) => (data === 0 ? step.waitFor('go') : data))
    let isBroken = true
    const parent = app.job(uniqueName(), {}, ({ step }) =>
      Promise.all([
        step.callMany('all', child, [0, 1, 2], { concurrency: 1, allSettled: true }),
        step
          .waitFor('on')
          .then(() => step.run('other', () => (isBroken ? Promise.reject(giveUp('broken')) : null))),
      ]),
    )
    await start()
    const run = await until(parent, await parent.send(), 'waiting')
    await parent.signal(run.id, 'on')
    await until(parent, run, 'failed')
    const first = (await child.list()).runs[0]!
    await child.signal(first.id, 'go')
    await until(child, first)
    expect((await parent.get(run.id))!.children).toMatchObject({ started: 1, succeeded: 1 })
    isBroken = false
    await parent.retry(run.id)
    expect((await until(parent, run, 'succeeded')).children).toMatchObject({ started: 3, succeeded: 3 })
  })

  it('R17: callMany checks each input once, and shows its counts and children over HTTP', async () => {
    const { app, start, until } = open()
    const input = z.number().transform((n) => n + 1)
    const child = app.job(uniqueName(), { input }, async ({ data, step }) => {
      if (data === 3) throw giveUp('three')
      if (data % 7 === 0) await step.sleep('rest', 1)
      return { data, at: new Date(0) }
    })
    const parent = app.job(uniqueName(), {}, async ({ step }) => {
      const inputs = Array.from({ length: 30 }, (_, n) => n)
      const [some, all] = await Promise.all([
        step.callMany('some', child, [10, 20], { concurrency: 1, key: (n) => n.toFixed() }),
        step.callMany('all', child, inputs, { concurrency: 8, allSettled: true }),
      ])
      expectTypeOf(some).toEqualTypeOf<{ data: number; at: string }[]>()
      expectTypeOf(all).toEqualTypeOf<CallOutcome<{ data: number; at: string }>[]>()
      for (const each of all)
        if (each.status === 'rejected')
          expectTypeOf(each.reason.cause?.message).toEqualTypeOf<string | undefined>()
      return [...some, ...all.map((each) => (each.status === 'fulfilled' ? each.value : { data: 0 }))].map(
        ({ data }) => data,
      )
    })
    const wrong = app.job(uniqueName(), {}, ({ step }) =>
      // @ts-expect-error the inputs are typed
      step.callMany('all', child, [1, 'two']),
    )
    await start()
    const { id, result, children } = await until(parent, await parent.send())
    expect(result).toEqual([11, 21, ...Array.from({ length: 30 }, (_, n) => (n === 2 ? 0 : n + 1))])
    expect(children).toEqual({ total: 32, started: 32, succeeded: 31, failed: 1, cancelled: 0 })
    expect((await until(wrong, await wrong.send())).error).toContain(`inputs[1]: job "${child.name}": data`)

    const fetch = async (to: RequestInfo | URL, init?: RequestInit): Promise<Response> =>
      app.fetch(new Request(to, init))
    const client = createClient({ url: 'https://shop.example/millrace', key: rootKey, fetch })
    const job = client.job(parent.name)
    expect((await job.get(id)).children).toEqual(children)
    expect(await job.steps(id, { name: 'some' })).toMatchObject([
      { kind: 'callMany', result: null, shortened: false, children: { total: 2, succeeded: 2 } },
    ])
    const page = await job.children(id, 'all', { limit: 1 })
    expect(page.children).toMatchObject([
      { index: 2, job: child.name, state: 'failed', error: 'three', isKept: true },
    ])
    expect((await client.job(child.name).get(page.children[0]!.id)).parent).toEqual({ job: parent.name, id })
    await expect(job.children(id, 'all', { cursor: 'x' })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    const headers = { authorization: `Bearer ${(await parent.token(id)).token}` }
    expect(await (await fetch('https://shop.example/millrace/v1/run', { headers })).json()).toMatchObject({
      children,
    })
  })
})
