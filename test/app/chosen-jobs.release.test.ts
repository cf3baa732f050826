import { serve } from '@hono/node-server'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { serverless } from '../../src/app/adapters/node-serverless.ts'
import { startWithServer, type App, type Job } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import type { Diagnosis } from '../../src/base/api/diagnosis.ts'
import { createClient } from '../../src/client/client.ts'
import { run } from '../cli/support/run.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { appWith, call, rootKey } from './support/apps.ts'
import { withKey } from '../support/encryption.ts'

const patience = { timeout: 30_000 }
const url = 'http://app.test/millrace'

let databaseUrl: string
beforeEach(async () => {
  const database = await createMigratedDatabase()
  databaseUrl = database.url
  // after the apps of the test have closed
  onTestFinished(() => database.drop())
})

/** The address has its name, so that it doesn't replace the others as a hot reload would. */
function processOf<Name extends string>(name: string, names: Name[], env: object = {}) {
  const warn = vi.fn<(fields: object, text: string) => void>()
  const settings = { MILLRACE_ROOT_KEY: rootKey, ...withKey, ...env }
  const DATABASE_URL = `${databaseUrl}?application_name=${name}`
  const app = appWith({ DATABASE_URL, ...settings }, { log: { ...silentLog, warn } })
  const declare = (job: string): Job => app.job(job, { cron: '0 0 1 1 *' }, () => name)
  const jobs = Object.fromEntries(names.map((job) => [job, declare(job)])) as Record<Name, Job>
  return { app, warn, ...jobs }
}

const fetchOf =
  (app: App): typeof fetch =>
  (...request) =>
    app.fetch(new Request(...request))
const clientOf = (app: App) => createClient({ url, key: rootKey, fetch: fetchOf(app) })

async function expectLists(app: App, ...lists: string[][]): Promise<void> {
  const listed = async (): Promise<string[]> => (await clientOf(app).workers()).map(({ jobs }) => jobs.join())
  await expect.poll(async () => (await listed()).toSorted(), patience).toEqual(lists.map(String))
}

async function expectResult(job: Job, result: string): Promise<void> {
  const { id } = await job.send(null)
  await expect.poll(() => job.get(id), patience).toMatchObject({ result })
}

async function findingsOf(app: App): Promise<string[]> {
  const { findings } = (await (await call(app, '/v1/doctor')).json()) as Diagnosis
  return findings!.filter(({ topic }) => topic === 'jobs').map(({ level, text }) => `${level}: ${text}`)
}

describe('J11: start({ jobs })', () => {
  it('keeps its choice when a job is declared later', async () => {
    const { app, mail } = processOf('one', ['mail', 'video'])
    await startWithServer(app, { jobs: [mail] })
    await expectLists(app, ['mail'])
    const [before] = await clientOf(app).workers()
    app.job('late', {}, () => {})
    await expect
      .poll(() => clientOf(app).workers(), patience)
      .not.toContainEqual(expect.objectContaining({ name: before!.name }))
    await expectLists(app, ['mail'])
  })

  it('does not take its own later declarations for a newer deployment', async () => {
    const { app, warn } = processOf('one', ['mail'])
    await app.start()
    await expectLists(app, ['mail'])
    for (const name of ['a', 'b', 'c'])
      await expectResult(
        app.job(name, { cron: '0 0 1 1 *' }, () => name),
        name,
      )
    await app.close()
    expect(warn.mock.calls).toEqual([])
  })

  it('follows the last call, and warns of the jobs that stop', async () => {
    const { app, warn, mail, video } = processOf('one', ['mail', 'video'])
    await app.start({ jobs: [mail] })
    await app.start({ jobs: [mail, mail] })
    await app.start({ jobs: [video] })
    await expectLists(app, ['video'])
    await app.start()
    await expectLists(app, ['mail', 'video'])
    expect(warn.mock.calls).toEqual([[{ stoppedJobs: ['mail'] }, expect.stringContaining('started again')]])
  })

  it('refuses what is no list of its jobs, and starts nothing', async () => {
    const { app, mail } = processOf('one', ['mail'])
    const { other } = processOf('two', ['other'])
    const refusal = (field: string): object => ({ code: 'INVALID_INPUT', details: { field } })
    for (const jobs of [mail, 'mail', null])
      await expect(app.start({ jobs } as never)).rejects.toMatchObject(refusal('jobs'))
    for (const job of ['mail', undefined, other, app.stream('orders')])
      await expect(startWithServer(app, { jobs: [mail, job] } as never)).rejects.toMatchObject(
        refusal('jobs[1]'),
      )
    await expectLists(app)
  })

  it('still works as a callback, and refuses a choice in another form', async () => {
    const { app, warn, mail } = processOf('one', ['mail', 'video'])
    await Promise.resolve('ready').then(app.start)
    await Promise.all([app].map(startWithServer))
    expect([app.start.length, warn.mock.calls]).toEqual([0, []])
    for (const given of [[mail], mail, { job: [mail] }])
      await expect(app.start(given as never)).rejects.toThrow(/jobs/)
    await expectLists(app, ['mail', 'video'])
  })

  it('warns that a serverless app ignores the choice', async () => {
    const { app, warn } = processOf('one', ['mail'])
    serverless(app, { waitUntil() {} })
    await startWithServer(app, { jobs: [] })
    expect(warn).toHaveBeenCalledWith({}, expect.stringContaining('runs all jobs'))
  })

  it.each([
    ['polls', '0'],
    ['listens', '1'],
  ])(
    'while it %s, rings the doorbell for the runs that it leaves to a worker that polls',
    async (_, listen) => {
      const polling = {
        MILLRACE_LISTEN: '0',
        MILLRACE_POLL_MIN_MS: '3600000',
        MILLRACE_DOORBELL_SECRET: `doorbell-${rootKey}`,
      }
      const worker = processOf('worker', ['mail'], polling)
      const server = serve({ fetch: worker.app.fetch, port: 0, hostname: '127.0.0.1' })
      onTestFinished(() => void server.close())
      await once(server, 'listening')
      const MILLRACE_DOORBELL_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}/millrace/doorbell`
      const web = processOf('web', ['mail'], { ...polling, MILLRACE_LISTEN: listen, MILLRACE_DOORBELL_URL })
      const bill = vi.fn<() => void>()
      const [, orders] = [worker, web].map(({ app }) => {
        const stream = app.stream('orders')
        app.job('bill', { on: stream.on() }, bill)
        return stream
      })
      await worker.app.start()
      await web.app.start({ jobs: [] })
      // the worker looks by itself at its start
      for (let round = 1; round <= 3; round++) {
        await expectResult(web.mail, 'worker')
        await orders!.publish({ type: 'paid', data: round })
        await expect.poll(() => bill.mock.calls, patience).toHaveLength(round)
      }
    },
  )
})

it('O1: doctor and the list of workers name a job that no process runs, and only warn when it is due', async () => {
  const { app, video } = processOf('web', ['mail', 'video'])
  await app.start({ jobs: [] })
  await expectLists(app, [])
  expect(await findingsOf(app)).toEqual([expect.stringMatching(/^note: no process runs mail, video now/)])
  await video.send(null)
  expect(await findingsOf(app)).toEqual([
    expect.stringMatching(/^warn: no process runs video, and runs are due/),
    expect.stringMatching(/^note: no process runs mail now/),
  ])
  const { err } = await run(['workers'], {
    env: { MILLRACE_URL: url, MILLRACE_KEY: rootKey },
    fetch: fetchOf(app),
  })
  expect(err).toBe('No process runs mail. Nothing is due.\nNo process runs video, and runs are due.\n')
  const worker = processOf('worker', ['mail', 'video'])
  await worker.app.start({ jobs: [worker.video] })
  await expect.poll(() => clientOf(app).unattendedJobs(), patience).toEqual([{ name: 'mail', isDue: false }])
})

describe('J1: processes that declare different jobs', () => {
  it('make doctor say which crons have stopped, until the one with the removed job has ended', async () => {
    const [first, second] = [processOf('first', ['mail', 'shared']), processOf('second', ['video', 'shared'])]
    first.app.job('hooked', { onEnd() {} }, () => {})
    await first.app.start()
    await expectLists(first.app, ['hooked', 'hooked.onEnd', 'mail', 'shared'])
    await second.app.start()
    expect(await findingsOf(second.app)).toContainEqual(
      expect.stringMatching(/^warn: crons and events have stopped for hooked, mail:/),
    )
    await first.app.close()
    await expect.poll(() => findingsOf(second.app), patience).toEqual([])
  })

  it('keep their crons if they have no job in common', async () => {
    const [first, second] = [processOf('first', ['mail']), processOf('second', ['video'])]
    await first.app.start()
    await second.app.start()
    await expectLists(first.app, ['mail'], ['video'])
    await expect
      .poll(async () => (await first.app.store.schedules.get('mail'))?.nextAt, patience)
      .toBeTruthy()
    expect(await findingsOf(second.app)).toEqual([])
  })
})
