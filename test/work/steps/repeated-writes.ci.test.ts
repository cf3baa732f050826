// A run that continues calls its handler from the top, also what that publishes or sends outside of steps.
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'vitest'
import { retryAfter, snooze } from '../../../src/app/entries/node-app.ts'
import { uniqueName } from './support/app-hosts.ts'
import { describeBothWays } from './support/both-ways.ts'

const quick = { maxAttempts: 3, backoff: { baseMs: 1, maxMs: 1 } }
/** Long enough for the run to leave its worker first. */
const parksMs = 1000
const ignore = () => {}
const rest = (step, ms = 30) => step.sleep('rest', ms)

function failOnce({ attempt }: { attempt: number }): void {
  if (attempt === 1) throw new Error('carrier down')
}

const mistakes = {
  'before a sleep': async ({ step, publish }) => (await publish(), rest(step)),
  'before a retried step': async ({ step, publish }) => (
    await publish(),
    step.run('ship', () => Promise.reject(retryAfter(parksMs)))
  ),
  'between steps, before a retry of the handler': async (run) => {
    await run.step.run('pack', ignore)
    await run.publish()
    await run.step.run('ship', ignore)
    failOnce(run)
  },
  'at the end of a branch': ({ step, publish }) =>
    Promise.all([step.run('pack', ignore).then(() => publish()), rest(step, parksMs)]),
  caught: async ({ step, publish }) => (await publish().catch(ignore), rest(step)),
  'not awaited': ({ step, publish }) => (void publish(), rest(step)),
  'in a transaction of its own': async ({ step, publish, app }) => {
    await app.store.transaction((tx) => publish({ tx }))
    await rest(step)
  },
}

/** With the number of events. */
const correct = {
  'without steps, at least once': [async (run) => (await run.publish(), failOnce(run)), 2],
  'after the last step': [async ({ step, publish }) => (await rest(step), publish()), 1],
  'after the last step, at least once': [
    async (run) => {
      await Promise.race([run.step.run('wins', ignore), run.step.run('loses', () => pause(20))])
      await run.publish()
      failOnce(run)
    },
    2,
  ],
  'in a step that is retried': [
    async ({ step, publish }) => {
      await step.run('tell', async (context) => (failOnce(context), await pause(1), publish()))
      await rest(step)
    },
    1,
  ],
  'in a transaction step that is retried': [
    ({ step, publish }) =>
      step.transaction('tell', async (tx, context) => (await publish({ tx }), failOnce(context))),
    1,
  ],
  'with an idempotency key': [
    async ({ step, publish, id }) => (await publish({ idempotencyKey: `run ${id}` }), rest(step)),
    1,
  ],
}

describeBothWays((open, it) => {
  async function runAll(programs: Record<string, (run) => unknown>) {
    const { app, start, until } = open()
    const notices = app.stream(uniqueName())
    const jobs = Object.entries(programs).map(([name, program], at) => {
      const publish = (options) => notices.publish({ type: `case${at}`, data: 1 }, options)
      return { name, job: app.job(uniqueName(), quick, (run) => program({ ...run, app, publish })) }
    })
    await start()
    const runs = await Promise.all(jobs.map(async ({ job }) => until(job, await job.send())))
    const { events } = await notices.read()
    return jobs.map(({ name }, at) => ({
      name,
      error: runs[at]!.error,
      events: events.filter(({ type }) => type === `case${at}`).length,
    }))
  }

  it('R10: a publish that a replay would repeat fails the run, and has happened once', async () => {
    const error = expect.stringMatching(/\.publish is outside of a step/)
    expect(await runAll(mistakes)).toEqual(Object.keys(mistakes).map((name) => ({ name, error, events: 1 })))
  })

  it('R10: correct programs that look like those succeed', async () => {
    const cases = Object.entries(correct)
    expect(await runAll(Object.fromEntries(cases.map(([name, [program]]) => [name, program])))).toEqual(
      cases.map(([name, [, events]]) => ({ name, error: null, events })),
    )
  })

  it('R10: a replay refuses each kind of send, unless it has a dedupe key', async () => {
    const { app, start, until } = open()
    const other = app.job(uniqueName(), {}, ignore)
    const queue = app.store.queue(uniqueName())
    const topic = app.store.topic(uniqueName())
    await topic.bind(queue.name)
    const sends = [
      (keys) => other.send(null, keys),
      // in a job's data, these mean nothing to Millrace
      (keys) => other.send({ idempotencyKey: 'payment 1' }, keys),
      (keys) => other.send([], keys),
      (keys) => other.sendMany([{ data: null, ...keys }]),
      (keys) => queue.send({ data: 1, ...keys }),
      (keys) => queue.sendMany([{ data: 1, ...keys }]),
      (keys) => topic.publish([{ data: 1, ...keys }]),
    ]
    const job = app.job(uniqueName(), quick, async ({ data, step }) => {
      await sends[data.at]!(data.keys)
      await rest(step)
    })
    await start()
    const errorsWith = (keys: object) =>
      Promise.all(sends.map(async (_, at) => (await until(job, await job.send({ at, keys }))).error))
    expect(await errorsWith({})).toEqual(sends.map(() => expect.stringContaining('is outside of a step')))
    expect(await errorsWith({ dedupeKey: 'a' })).toEqual(sends.map(() => null))
  })

  it.each(['reserve', 'charge'])(
    'R10: after a retry from the step "%s", a publish after the last step is no repeat',
    async (fromStep) => {
      const { app, start, until } = open()
      const notices = app.stream(uniqueName())
      let isDeclined = true
      let snoozes = 0
      const job = app.job(uniqueName(), { maxAttempts: 1 }, async ({ step }) => {
        await step.run('reserve', ignore)
        try {
          await step.run('charge', () => void (isDeclined && expect.unreachable()))
        } catch (error) {
          await rest(step)
          throw error
        }
        if (snoozes++ === 0) throw snooze(1)
        await notices.publish({ type: 'paid', data: 1 })
      })
      await start()
      const run = await job.send()
      await until(job, run, 'failed')
      isDeclined = false
      await job.retry(run.id, { fromStep })
      expect(await until(job, run)).toMatchObject({ state: 'succeeded' })
      expect((await notices.read()).events).toHaveLength(1)
    },
  )

  it("R10: a request publishes during a replay, and the run's hook publishes its failure", async () => {
    const { app, start, until } = open()
    const notices = app.stream(uniqueName())
    const publish = (type: string) => notices.publish({ type, data: 1 })
    let calls = 0
    let resume = ignore
    const job = app.job(uniqueName(), { onFailure: () => publish('hook') }, async ({ step }) => {
      if (++calls === 2) await new Promise<void>((resolve) => (resume = resolve))
      await publish('run')
      await rest(step)
    })
    await start()
    const run = await job.send()
    await expect.poll(() => calls).toBe(2)
    await publish('request')
    resume()
    await until(job, run, 'failed')
    await expect
      .poll(async () => (await notices.read()).events.map(({ type }) => type))
      .toEqual(['run', 'request', 'hook'])
  })
})
