// What a page costs that follows a run's output on a server with wakes. The server's time is driven.
import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, onTestFinished } from 'vitest'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createWaker, type AttachWaker } from '../../../src/base/ports/waker.ts'
import { createNotifier } from '../../../src/postgres/wakes/notifier.ts'
import { createApp } from '../../../src/server/http/app.ts'
import type { AppOptions } from '../../../src/server/http/context.ts'
import { workRoutes } from '../../../src/server/http/work-routes.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { appendEntries } from '../../../src/work/steps/append-entries.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { useJobs } from './support/manual-job.ts'
import { sealer } from '../../support/encryption.ts'

const { open, define } = useJobs()
const rootKey = 'k'.repeat(40)

/** A run that a worker has, and a server. */
async function setUp(given: Partial<AppOptions> = {}) {
  const clock = createDrivenClock(new Date())
  const ports = { ...createSystemPorts(), clock, log: silentLog }
  const { db, statements, underWay } = countStatements(open().db)
  const attach: AttachWaker = () => createWaker({ ports })
  const app = createApp({ db, rootKey, ports, attach, workRoutes, sealer, ...given } as AppOptions)
  const job = await define(() => {})
  const id = await job.send({ headers: { [tenantHeader]: job.name } })
  const message = (await job.claim())[0]!
  const path = `/v1/jobs/${job.name}/runs/${id}/token`
  const issued = await app.request(path, { method: 'POST', headers: { authorization: `Bearer ${rootKey}` } })
  const { token } = (await issued.json()) as { token: string }
  let number = 0
  const request = async (query = '?after=0', signal?: AbortSignal): Promise<Response> =>
    app.request(`/v1/run${query}`, {
      headers: { authorization: `Bearer ${token}`, accept: 'application/json, text/event-stream' },
      ...(signal && { signal }),
    })
  return {
    ...{ job, id, message, clock, statements, request },
    /** @param ageMs negative: it seems recent to the next chunk, however slow this machine is */
    emit(data: string, ageMs = 0) {
      const entry = { kind: 'output', type: 'chunk', step: null, attempt: 1, addedAt: -ageMs } as const
      return appendEntries(job.db, [{ message, entries: [{ ...entry, data, number: ++number }] }], 0)
    },
    async follow(signal?: AbortSignal) {
      const page = { text: '', isOver: false }
      const write = (bytes: Uint8Array): void => void (page.text += new TextDecoder().decode(bytes))
      const { body } = await request(undefined, signal)
      void body!.pipeTo(new WritableStream({ write })).then(() => (page.isOver = true))
      return page
    },
    async pass(ms: number): Promise<void> {
      for (let passed = 0; passed < ms; passed += 50) {
        do await turn()
        while (underWay() > 0)
        await clock.advance(50)
      }
      while (underWay() > 0) await turn()
    },
  }
}

it('R19: one request gets all chunks and the end, and the first chunk after a silence needs no poll', async () => {
  const { db } = open()
  const ports = { ...createSystemPorts(), log: silentLog }
  const notifier = createNotifier({
    connect: (signal) => db.connectDirect({ signal }),
    schema: db.schema,
    ports,
  })
  onTestFinished(notifier.close)
  notifier.start()
  await notifier.waitFor('listening')
  const attach: AttachWaker = (subject) => {
    const real = notifier.attach(subject)
    return { ...real, wait: ({ signal } = {}) => real.wait({ ...(signal && { signal }) }) }
  }
  const { job, message, follow, emit, pass } = await setUp({ attach })
  const others: string[] = []
  notifier.onWake((subject) => others.push(subject))
  const page = await follow()
  await pass(1_000)
  await emit('"first"')
  await expect.poll(() => page.text).toContain('"first"')
  expect(others.filter((subject) => !subject.startsWith('q'))).toEqual([])
  await emit('"second"')
  await job.queue.ack([message])
  await pass(200)
  await expect.poll(() => page.isOver).toBe(true)
  expect(page.text.match(/"first"|"second"|"succeeded"/g)).toEqual(['"first"', '"succeeded"', '"second"'])
})

it('notifies once for chunks that follow each other closely', async () => {
  const { id, emit } = await setUp()
  const listener = await open().pool.connect()
  onTestFinished(() => listener.release(true))
  const heard: unknown[] = []
  listener.on('notification', ({ payload }) => heard.push(payload))
  await listener.query('listen "millrace.wake"')
  for (const ageMs of [1_000, -600_000, -600_000, -600_000]) await emit('1', ageMs)
  await listener.query(`notify "millrace.wake", 'end'`)
  await expect.poll(() => heard).toEqual([`output o${id}`, `output o${id}`, 'end'])
})

it('reads a silent run every 2 seconds, and sends nothing once the page has gone', async () => {
  const { follow, pass, statements, clock } = await setUp()
  const gone = new AbortController()
  await follow(gone.signal)
  statements.length = 0
  await pass(10_500)
  expect(statements).toHaveLength(10)
  // on Node, a request that was collected no longer passes an abort on
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  gone.abort()
  await pass(3_000)
  expect([statements.length, clock.pending()]).toEqual([10, 0])
})

it('ends the events when the tenant is erased, and the next request finds no run', async () => {
  const { job, follow, pass, request } = await setUp()
  const page = await follow()
  await job.store.tenants.erase(job.name)
  await pass(200)
  await expect.poll(() => page.isOver).toBe(true)
  expect((await request()).status).toBe(404)
})

it.each([
  ['in a serverless function', { attach: undefined as never }, '?after=0'],
  ['if too many requests are open', { waitLimits: { inAll: 0 } }, '?after=0'],
  ['to a page that follows no output', {}, ''],
])('answers with JSON %s', async (_, options, query) => {
  const { request } = await setUp(options)
  expect(await (await request(query)).json()).toMatchObject({ state: 'running' })
})
