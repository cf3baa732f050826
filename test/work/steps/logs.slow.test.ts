import { format } from 'node:util'
import { sql } from 'drizzle-orm'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { causeAmong, failingLine } from '../../../console/src/pages/run/frames.ts'
import { giveUp, type App, type AppOptions } from '../../../src/app/entries/node-app.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { readAttempts, readLogs } from '../../../src/server/http/job-lists/run-logs.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { call, rootKey } from '../../app/support/apps.ts'
import { uniqueName } from './support/app-hosts.ts'
import { describeBothWays } from './support/both-ways.ts'
import { broken, day, useJobs, type ManualJob } from './support/manual-job.ts'

const atOnce = { backoff: { baseMs: 0 } }

function clientOf(app: App): Client {
  const fetch: typeof globalThis.fetch = (url, init) => app.fetch(new Request(url, init))
  return createClient({ url: 'http://app.test/millrace', key: rootKey, fetch })
}

function declined(): never {
  throw Object.assign(new TypeError('declined\0', { cause: new RangeError('no funds') }), { status: 402 })
}

describeBothWays((open, it) => {
  it('R20: without a logger, lines from info up are printed', async () => {
    const printed = vi.spyOn(console, 'info').mockImplementation(() => {})
    onTestFinished(() => printed.mockRestore())
    const { app, start, until } = open({ log: undefined })
    const job = app.job(uniqueName(), {}, ({ log }) => [
      log.debug('quiet'),
      log.log('hello', 42),
      log.info('/caf%c3%a9'),
    ])
    await start()
    const { id } = await until(job, await job.send())
    const labels = { job: job.name, run: id, attempt: 1 }
    expect(printed.mock.calls.map((parts) => format(...parts))).toEqual([
      `[millrace] hello 42 ${format(labels)}`,
      `[millrace] /caf%c3%a9 ${format(labels)}`,
    ])
  })

  it('R20: lines reach the logger and stay with the run, replays add none, and retries log again', async () => {
    const written: [object, string][] = []
    const log: AppOptions['log'] = { ...silentLog, info: (...line) => void written.push(line) }
    const { app, start, until } = open({ log })
    const job = app.job(uniqueName(), atOnce, async ({ step, log, attempt }) => {
      log.info('start', { order: 7, run: 'mine' })
      await step.run('flaky', async ({ attempt }) => {
        await Promise.resolve()
        log.info('in step')
        if (attempt === 1) broken()
      })
      log.info('before sleep')
      await step.sleep('rest', 0)
      log.info('end')
      if (attempt === 1) broken()
    })
    await start()
    const { id } = await until(job, await job.send(null, { tenant: 'acme' }))
    const { lines } = await clientOf(app).job(job.name).logs(id)
    expect(lines.map(({ message, step, attempt }) => [message, step, attempt])).toEqual([
      ['start', null, 1],
      ['in step', 'flaky', 1],
      ['in step', 'flaky', 2],
      ['before sleep', null, 1],
      ['end', null, 1],
      ['end', null, 2],
    ])
    expect(lines[0]).toMatchObject({ level: 'info', fields: { order: 7, run: 'mine' } })
    const own = written.filter(([facts]) => 'tenant' in facts)
    expect(own.map(([, message]) => message)).toEqual(lines.map(({ message }) => message))
    const labels = { job: job.name, run: id, tenant: 'acme', attempt: 1 }
    expect(own.slice(0, 2).map(([facts]) => facts)).toEqual([
      { ...labels, order: 7 },
      { ...labels, step: 'flaky' },
    ])
  })

  it('R20: a run keeps its last 1,000 lines, and a logger that throws does not fail it', async () => {
    const asJson: string[] = []
    const log = {
      ...silentLog,
      debug: broken,
      error: (facts: object) => void asJson.push(JSON.stringify(facts)),
    }
    const { app, start, until } = open({ log })
    const job = app.job(uniqueName(), {}, ({ log }) => {
      for (let line = 1; line < 2500; line++) log.debug(line)
      log.error({ big: 1n, text: '\0\ud800' }, 'last')
    })
    await start()
    const { id, state } = await until(job, await job.send())
    const client = clientOf(app).job(job.name)
    const first = await client.logs(id, { limit: 500 })
    const second = await client.logs(id, { limit: 500, after: first.next! })
    expect([state, first.dropped, first.lines[0]!.message]).toEqual(['succeeded', 1500, '1501'])
    expect([second.dropped, second.next, second.lines.length]).toEqual([0, null, 500])
    expect(second.lines.at(-1)).toMatchObject({ level: 'error', message: 'last', fields: { big: '1' } })
    expect(await client.logs(id, { after: second.cursor })).toMatchObject({
      lines: [],
      cursor: second.cursor,
    })
    expect(asJson).toEqual([expect.stringContaining('"big":"1"')])
  })

  it('R20: attempts keep the original stack, their time and the deployment, and only operators see them', async () => {
    const { app, start, until } = open({ env: { MILLRACE_DEPLOYMENT: 'v7' } })
    const onFailure = ({ log }: { log: { warn(text: string): void } }): void => log.warn('in the hook')
    const job = app.job(uniqueName(), { ...atOnce, onFailure }, async ({ step, log, attempt }) => {
      log.info('a secret line')
      if (attempt === 1) throw 'a text'
      await step.run('charge', declined, { maxAttempts: 2 })
    })
    await start()
    const { id } = await until(job, await job.send(null, { tenant: 'secretive' }))
    const client = clientOf(app)
    const attempts = await client.job(job.name).attempts(id)
    const thrown = {
      name: 'TypeError',
      message: 'declined\ufffd',
      stack: expect.stringContaining('at declined'),
    }
    const cause = { message: 'no funds', stack: expect.stringContaining('at declined') }
    expect(attempts).toMatchObject([
      {
        step: null,
        attempt: 1,
        ending: 'threw',
        deployment: 'v7',
        error: { message: 'a text', stack: null },
      },
      {
        step: 'charge',
        attempt: 1,
        deployment: 'v7',
        error: { ...thrown, fields: { status: 402 }, causes: [cause] },
      },
      { step: 'charge', attempt: 2 },
      { step: null, error: { fields: { code: 'STEP_FAILED' }, causes: [thrown, cause] } },
    ])
    for (const { startedAt, endedAt } of attempts) expect(startedAt! <= endedAt).toBe(true)

    const hookLines = async (): Promise<unknown> => {
      const hook = (await client.runs({ job: job.name })).runs.find(({ hookOf }) => hookOf === id)
      return hook && (await client.job(job.name).logs(hook.id)).lines
    }
    await expect.poll(hookLines).toMatchObject([{ level: 'warn', message: 'in the hook' }])

    const { token } = await job.token(id, { showError: true })
    const { key } = await client.keys.create({
      name: uniqueName(),
      scopes: ['read'],
      tenant: 'secretive',
      streams: ['orders'],
    })
    for (const caller of [token, key])
      for (const part of ['logs', 'attempts'])
        expect(
          (await call(app, `/v1/jobs/${job.name}/runs/${id}/${part}`, undefined, caller)).status,
        ).toBeOneOf([403, 404])
    expect(await (await call(app, '/v1/run', undefined, token)).text()).not.toMatch(/secret line|at declined/)

    await app.store.tenants.erase('secretive')
    expect(
      await runQuery(app.store.db, sql`select 1 from millrace.run_entries where run_id = ${id}`),
    ).toEqual([])
  })

  it('R20: a step that has timed out still logs under its name, also in a replay', async () => {
    const { app, start, until, warnings } = open()
    const leftBehind: (() => void)[] = []
    const job = app.job(uniqueName(), atOnce, async ({ step, log }) => {
      leftBehind.push(() => log.warn('late'))
      await step.sleep('rest', 0)
      const slow = async ({ signal }: { signal: AbortSignal }): Promise<void> => {
        await new Promise((resolve) => signal.addEventListener('abort', resolve))
        // by now, the attempt is over
        for (let turn = 0; turn < 20; turn++) await Promise.resolve()
        log.info('gave up')
      }
      await step.run('slow', slow, { timeoutMs: 1, maxAttempts: 3, backoff: { baseMs: 20 } })
    })
    await start()
    const { id } = await until(job, await job.send())
    const { lines } = await clientOf(app).job(job.name).logs(id)
    expect(lines.map(({ step, attempt }) => `${step} ${attempt}`)).toEqual(['slow 1', 'slow 2', 'slow 3'])
    for (const write of leftBehind) write()
    expect(warnings.filter(([, message]) => message === 'late')).toHaveLength(leftBehind.length)
  })

  it('R20: the console finds the failing line behind a long message that quotes a stack, also for a caller', async () => {
    const { app, start, until } = open()
    function query(): never {
      throw new Error(`they said:${'\n    at theirs (/srv/api.js:1:1)'.repeat(100)}`)
    }
    const child = app.job(uniqueName(), { maxAttempts: 1 }, ({ step }) => step.run('query', query))
    const parent = app.job(uniqueName(), {}, ({ step }) => step.call('child', child, null))
    await start()
    await until(parent, await parent.send())
    const client = clientOf(app)
    for (const [job, step] of [
      [child.name, 'query'],
      [parent.name, null],
    ] as const) {
      const { runs } = await client.runs({ job })
      const cause = causeAmong(await client.job(job).attempts(runs[0]!.id))!
      expect([cause.step, failingLine(cause.error)]).toEqual([
        step,
        expect.stringMatching(/^at .*query.*logs\.slow\.test/),
      ])
    }
  })

  it.for(['handler', 'step'])('R20: a timeout is kept with the lines before it, in a %s', async (kind) => {
    const name = kind === 'step' ? 'slow' : null
    const { app, start } = open()
    const hang = (): Promise<never> => new Promise(() => {})
    const job = app.job(uniqueName(), { ...atOnce, maxAttempts: 1000, timeoutMs: 1 }, ({ step, log }) => {
      log.info('waiting')
      return name === null ? hang() : step.run(name, hang)
    })
    await start()
    const client = clientOf(app).job(job.name)
    const { id } = await job.send()
    const error = { message: expect.stringContaining('1 ms'), stack: null }
    await expect
      .poll(async () => (await client.attempts(id))[0])
      .toMatchObject({ step: name, ending: 'timedOut', error })
    await job.cancel(id)
    expect((await client.logs(id)).lines[0]).toMatchObject({ message: 'waiting' })
  })
})

describe('with driven runs', () => {
  const { define } = useJobs()
  const linesOf = async ({ db }: ManualJob, id: number): Promise<string[]> =>
    (await readLogs(db, id, 0, 500)).lines.map(({ message }) => message)

  it('R20: parallel branches log once, however often the run waits', async () => {
    const job = await define(({ step, log }) =>
      Promise.all([1, 2, 3].map((n) => step.sleep(`s${n}`, n * day).then(() => log.info(n)))),
    )
    const { id } = await job.start()
    for (let days = 0; days < 3; days++) await job.resume(id, day)
    expect(await linesOf(job, id)).toEqual(['1', '2', '3'])
  })

  it('R20: a run that continues elsewhere after each step logs once', async () => {
    const job = await define(async ({ step, log }) => {
      for (const name of ['a', 'b', 'c']) log.info(await step.run(name, () => name))
    })
    const id = await job.send()
    expect(await job.work({ mayContinue: () => false })).toBe(3)
    expect(await linesOf(job, id)).toEqual(['a', 'b', 'c'])
  })

  it('R20: a retry of a failed run logs again from its last step, and so does a replay that fails', async () => {
    let failsAt: string | undefined = 'end'
    const job = await define(async ({ step, log }) => {
      log.info('start')
      if (failsAt === 'start') throw giveUp('no')
      await step.run('a', () => {})
      log.info('end')
      if (failsAt === 'end') throw giveUp('no')
    })
    const { id } = await job.start()
    for (failsAt of ['start', undefined]) await job.retry(id).then(() => job.resume(id))
    expect(await linesOf(job, id)).toEqual(['start', 'end', 'start', 'end'])
  })

  it.for(['handler', 'step'])(
    'R20: a timeout counts once if the code reacts to it, in a %s',
    async (kind) => {
      const name = kind === 'step' ? 'slow' : null
      const worker = new AbortController()
      const work = async (): Promise<void> => {
        await Promise.resolve()
        worker.abort(new DOMException('too long', 'TimeoutError'))
        broken()
      }
      const job = await define(({ step }) => (name === null ? work() : step.run(name, work)))
      const id = await job.send()
      await job.process((await job.claim())[0]!, { signal: worker.signal, hasTimeLimit: true })
      expect(await readAttempts(job.db, id)).toMatchObject([{ step: name, ending: 'timedOut' }])
    },
  )

  it('R20: crashes are attempts too, the last 20 are kept, and an interruption is none', async () => {
    const job = await define(broken)
    const id = await job.send({ maxAttempts: 24 })
    const stopped = AbortSignal.abort(new Error('the worker stops'))
    await job.process((await job.claim())[0]!, { signal: stopped })
    expect(await readAttempts(job.db, id)).toEqual([])
    for (let attempt = 2; attempt <= 25; attempt++) {
      await job.pass(day)
      const [message] = await job.claim()
      if (attempt % 2 === 1 && message !== undefined) await job.process(message)
    }
    const attempts = await readAttempts(job.db, id)
    expect(attempts.map(({ attempt, ending }) => [attempt, ending])).toEqual(
      Array.from({ length: 20 }, (_, n) => [n + 5, n % 2 === 0 ? 'threw' : 'crashed']),
    )
    expect(attempts.at(-1)).toMatchObject({ startedAt: null, deployment: null, error: { stack: null } })
    expect(await job.get(id)).toMatchObject({ state: 'failed' })
  })
})
