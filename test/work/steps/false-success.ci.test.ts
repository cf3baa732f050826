// A handler that returns has not always done its work.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { giveUp } from '../../../src/app/entries/node-app.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { ended, uniqueName, useShop, ways } from './support/app-hosts.ts'

const shop = useShop()
const orders = [1, 2, 3]
const day = 86_400_000
const down = () => Promise.reject(new Error('carrier down'))

async function ship(step, order: number): Promise<number> {
  await step.run(`pack ${order}`, () => {})
  return step.run(`ship ${order}`, () => order)
}

const unawaited = 'the handler has returned without awaiting it'
const mistakes = {
  'an error': [() => new Error('declined'), /throw it instead of returning it.*declined/],
  'an error from a step': [({ step }) => step.run('pay', () => giveUp('no')), /step "pay".*throw it instead/],
  'an outcome': [() => ({ outcome: 'retry', delayMs: 5 }), /throw an error to retry/],
  forEach: [({ step }) => orders.forEach(async (order) => await ship(step, order)), `"pack 1": ${unawaited}`],
  'forEach after a wait': [
    async ({ step }) => {
      await step.sleep('rest', 1)
      orders.forEach(async (order) => await ship(step, order))
    },
    unawaited,
  ],
  'forEach before a step': [
    async ({ step }) => {
      orders.forEach(async (order) => await step.run('ship', down).then(() => ship(step, order)))
      await step.run('notify', () => {})
    },
    unawaited,
  ],
  'forEach before a wait that is too short': [
    async ({ step }) => {
      orders.forEach(async (order) => {
        await step.run('pack', () => {})
        await rest(step)
        await ship(step, order)
      })
      await step.sleep('pause', 20)
    },
    unawaited,
  ],
  'forEach with a function of steps': [
    async ({ step }) => {
      orders.forEach(() => rest(step))
      await step.run('notify', () => {})
    },
    unawaited,
  ],
  'a forgotten failure before a step and a replay': [
    async ({ step }) => {
      void step.run('ship', down, { maxAttempts: 1 })
      await step.sleep('rest', 20)
      await step.run('notify', () => {})
      await step.sleep('rest', 20)
    },
    /returned without awaiting it.*carrier down/,
  ],
  'a list of promises': [({ step }) => orders.map((order) => ship(step, order)), unawaited],
  'a forgotten step that needs a retry': [({ step }) => void step.run('ship', down), unawaited],
  'a forgotten step that has failed for good': [
    async ({ step }) => {
      void step.run('ship', down, { maxAttempts: 1 })
      await step.sleep('rest', 20)
    },
    /returned without awaiting it.*carrier down/,
  ],
  'a forgotten Promise.all': [
    ({ step }) => void Promise.all(orders.map(() => step.run('ship', down))),
    unawaited,
  ],
}

async function rest(step): Promise<void> {
  await step.sleep('rest', day)
}

const correct = {
  'Promise.all': [({ step }) => Promise.all(orders.map((order) => ship(step, order))), orders],
  'a race': [({ step }) => Promise.race([step.run('loses', down), step.run('wins', () => 1)]), 1],
  'a race of functions': [({ step }) => Promise.race([rest(step), ship(step, 1)]), 1],
  'a race with a timer': [({ step }) => Promise.race([step.run('slow', () => pause(50)), pause(5, 1)]), 1],
  'a race that is decided already': [
    async ({ step }) => {
      const first = step.run('first', () => 1)
      await first
      return Promise.race([first, rest(step)])
    },
    1,
  ],
  'a failure that is caught later': [
    async ({ step }) => {
      const early = step.run('early', down, { maxAttempts: 1 })
      await step.sleep('rest', 20)
      return early.catch(() => 1)
    },
    1,
  ],
  'a failure that a step catches, before a replay': [
    async ({ step }) => {
      const early = step.run('early', down, { maxAttempts: 1 })
      const result = await step.run('fallback', () => early.catch(() => 1))
      await step.sleep('rest', 20)
      return result
    },
    1,
  ],
  'a failure that a step passes on, before a replay': [
    async ({ step }) => {
      const early = step.run('early', down, { maxAttempts: 1 })
      const result = await step.run('late', () => early, { maxAttempts: 1 }).catch(() => 1)
      await step.sleep('rest', 20)
      return result
    },
    1,
  ],
  'a race of a list that forEach has filled': [
    ({ step }) => {
      const branches = [rest(step)]
      // not orders.forEach(async …)
      orders.forEach((order) => branches.push(ship(step, order).then(() => 1)))
      return Promise.race(branches)
    },
    1,
  ],
  'a race of steps beside forEach': [
    ({ step }) => {
      orders.forEach(async () => await pause(1))
      return Promise.race([step.sleep('loses', day), step.run('wins', () => 1)])
    },
    1,
  ],
  'a race of functions beside forEach': [
    ({ step }) => {
      orders.forEach(async () => await pause(1))
      const loser = async () => (await step.sleep('loses', day), await step.run('late', () => 2))
      return Promise.race([loser(), step.run('wins', () => 1)])
    },
    1,
  ],
  'a timeout in a field': [() => ({ error: new DOMException('slow', 'TimeoutError') }), { error: {} }],
  'a failure that is ignored on purpose': [({ step }) => (step.run('try', down).catch(() => {}), 1), 1],
  'a step that succeeds unseen': [({ step }) => (void step.run('note', () => {}), 1), 1],
  'a field error': [() => ({ error: 'declined' }), { error: 'declined' }],
  'an Error in a field': [() => ({ sent: 2, error: new Error('one failed') }), { sent: 2, error: {} }],
  'an outcome of its own': [() => ({ outcome: 'fail', score: 3 }), { outcome: 'fail', score: 3 }],
}

describeInTurns(Object.entries(ways), 'in %s', ([, start], it) => {
  async function runAll(cases: object) {
    const app = shop.create()
    const jobs = Object.values(cases).map(([run]) => app.job(uniqueName(), {}, run))
    await start(app)
    const runs = await Promise.all(jobs.map(async (job) => ended(job, (await job.send()).id)))
    return Object.entries(cases).map(([name, [, expected]], at) => ({ name, expected, ...runs[at] }))
  }

  it('R10: a run without its work fails, and says why', async () => {
    for (const { name, state, error, expected } of await runAll(mistakes))
      expect({ name, state, error }).toEqual({
        name,
        state: 'failed',
        error: expect.stringMatching(expected),
      })
  })

  it('R10: correct programs that look like those succeed', async () => {
    for (const { name, error, result, expected } of await runAll(correct))
      expect({ name, error, result }).toEqual({ name, error: null, result: expected })
  })

  it('C1: a consumer that returns an error keeps its event', async () => {
    const app = shop.create()
    const stream = app.stream(uniqueName())
    const consumer = app.consumer(uniqueName(), { on: stream.on('paid') }, () => new Error('declined'))
    await start(app)
    await stream.publish({ type: 'paid', data: 1 })
    await expect.poll(async () => JSON.stringify(await stream.info())).toContain('throw it instead')
    expect(await consumer.offset()).toBeFalsy()
  })
})

it("a queue's worker that returns an error has failed", async () => {
  const queue = shop.create().store.queue(uniqueName())
  await queue.send({ data: 1, maxAttempts: 1 })
  const worker = await queue.work(() => new Error('declined'))
  onTestFinished(() => worker.stop())
  await expect.poll(async () => JSON.stringify(await queue.deadLetters())).toContain('throw it instead')
})
