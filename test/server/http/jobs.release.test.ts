import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sql } from 'drizzle-orm'
import type { ExecutionContext } from 'hono'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { RunFilter } from '../../../src/base/api/job.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import type { JobClient } from '../../../src/client/jobs.ts'
import { followRun, type LiveRun } from '../../../src/client/live.ts'
import { createApi } from '../../../src/runtime/host/api.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createRunHandler } from '../../../src/work/steps/run-handler.ts'
import { envOf, run, type CommandResult } from '../../cli/support/run.ts'
import { openJobDrains } from '../../runtime/edge/support/job-drains.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { checkedClient } from './support/checked-client.ts'
import { startOrderJobs, type OrderJobs } from './support/order-jobs.ts'
import { withKey } from '../../support/encryption.ts'

let server: ApiServer
let jobs: OrderJobs
let client: Client
let order: JobClient
const notFound = { code: 'NOT_FOUND' }

beforeAll(async () => {
  server = await startApiServer()
  jobs = await startOrderJobs(server.databaseUrl, server.rootKey)
  client = checkedClient(server.db)
  order = client.job('order')
})
afterAll(async () => {
  await jobs.close()
  await server.close()
})

/** Follows `next` through pages of one run. */
async function idsOf(filter: RunFilter): Promise<number[]> {
  const { runs, next } = await client.runs({ job: 'order', limit: 1, ...filter })
  return [...runs.map(({ id }) => id), ...(next === null ? [] : await idsOf({ ...filter, cursor: next }))]
}

it("leaves the messages of plain queues out of a tenant's runs", async () => {
  const target = { kind: 'queue', name: 'no-job' } as const
  await client.schedules.put('yearly', { target, cron: '@yearly', data: 1, tenant: 'globex-only' })
  const { number } = await client.schedules.runNow('yearly')
  await client.schedules.delete('yearly')
  expect(await client.queue('no-job').get(number)).toMatchObject({ state: 'ready' })
  expect((await client.runs({ tenant: 'globex-only' })).runs).toEqual([])
})

it('counts runs, and finds them by state, key, dedupe key, tenant and id', async () => {
  const failed = await jobs.failed({ tenant: 'acme', key: 'k' })
  const waiting = await jobs.waiting({ tenant: 'acme', dedupeKey: 'k' })
  const { id: queued } = await client.queue('order').send({ data: 1, key: 'k', delayMs: 3_600_000 })
  const { id: message } = await client.queue('plain').send({ data: 1 })
  expect((await client.jobs()).jobs).toMatchObject([
    { name: 'invoice', handled: true, recent: { succeeded: 2, failed: 0, medianMs: expect.any(Number) } },
    {
      name: 'order',
      queued: 1,
      running: 0,
      waiting: 1,
      failed: 1,
      capped: false,
      recent: { failed: 1, medianMs: null },
    },
  ])
  for (const filter of [{}, { key: 'k' }]) expect(await idsOf(filter)).toEqual([queued, waiting, failed])
  for (const [state, id] of Object.entries({ failed, waiting, queued }))
    expect(await idsOf({ state } as RunFilter)).toEqual([id])
  expect(await idsOf({ tenant: 'acme' })).toEqual([waiting, failed])
  expect(await idsOf({ tenant: 'acme', key: 'k', state: 'failed' })).toEqual([failed])
  expect(await idsOf({ tenant: 'acme', job: undefined })).toHaveLength(4)
  expect((await client.search('k')).runs).toEqual([{ job: 'order', id: waiting }])
  expect((await client.search(String(queued))).runs).toEqual([{ job: 'order', id: queued }])
  expect((await client.search(String(message))).runs).toEqual([])
  await expect(client.runs({ job: 'plain' })).rejects.toMatchObject(notFound)
  await expect(client.job('plain').cancel(message)).rejects.toMatchObject(notFound)
  await expect(client.job('plain').cancelAll({ key: 'k' })).rejects.toMatchObject(notFound)
})

it('shows the steps of a failed run, long results on request, and retries it from the failed step', async () => {
  const id = await jobs.failed()
  expect(await order.get(id)).toMatchObject({
    dataText: '{"total":42}',
    error: expect.stringContaining('carrier'),
  })
  const steps = await order.steps(id)
  expect(steps).toMatchObject([
    { name: 'quote', result: null, shortened: true },
    { name: 'bill', result: { number: 'INV-1' }, child: { job: 'invoice' } },
    { name: 'approval', result: true, shortened: false },
    { name: 'ship', state: 'failed', attempts: 2 },
  ])
  expect(await order.steps(id, { name: 'quote' })).toMatchObject([
    { result: { terms: expect.any(String) }, shortened: false },
  ])
  expect(await client.job('invoice').get(steps[1]!.child!.id)).toMatchObject({ parent: { job: 'order', id } })
  jobs.broken.delete(id)
  expect([await order.retry(id), await order.retry(id)]).toEqual([true, false])
  await jobs.reaches(id, 'succeeded')
  expect((await order.steps(id)).slice(0, 3)).toEqual(steps.slice(0, 3))
})

describe('R27: a retry from a step', () => {
  const names = async (id: number, fromStep?: string): Promise<string[]> =>
    (await order.steps(id, { fromStep })).map(({ name }) => name)

  it('lists the steps that run again, and forgets only those', async () => {
    const id = await jobs.failed()
    const before = await order.steps(id)
    expect((await order.get(id)).retry).toEqual({ fromStep: null, callers: [] })
    expect([await names(id, 'bill'), await names(id, 'unknown')]).toEqual([['bill', 'approval', 'ship'], []])
    expect(await order.retry(id, { fromStep: 'bill' })).toBe(true)
    await expect.poll(() => names(id)).toEqual(['quote', 'bill', 'approval'])
    const [quote, bill, approval] = await order.steps(id)
    expect([quote, approval!.state]).toEqual([before[0], 'waiting'])
    expect(bill!.child!.id).toBeGreaterThan(before[1]!.child!.id)
    expect([(await order.get(id)).retry, await order.retry(id, { fromStep: 'quote' })]).toEqual([
      undefined,
      false,
    ])
  })

  it.each(['unknown', '', 7, null, 'a\0'])(
    'refuses the step %j, and leaves the run as it is',
    async (fromStep) => {
      const id = await jobs.failed()
      const response = await fetch(`${server.url}/v1/jobs/order/runs/${id}/retry`, {
        method: 'POST',
        headers: { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' },
        body: JSON.stringify({ fromStep }),
      })
      expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('fromStep')])
      expect([(await order.get(id)).state, (await names(id)).length]).toEqual(['failed', 4])
    },
  )

  it('H1: happens once for an idempotency key, also if the run has failed again', async () => {
    const id = await jobs.failed()
    const options = { fromStep: 'approval', idempotencyKey: `retry-${id}` }
    expect(await order.retry(id, options)).toBe(true)
    await jobs.reaches(id, 'waiting')
    await order.signal(id, 'approval', true)
    await jobs.reaches(id, 'failed')
    const steps = await order.steps(id)
    expect(await order.retry(id, options)).toBe(true)
    await expect(order.retry(id, { ...options, fromStep: 'quote' })).rejects.toMatchObject({
      code: 'IDEMPOTENCY_CONFLICT',
    })
    expect([(await order.get(id)).state, await order.steps(id)]).toEqual(['failed', steps])
  })

  it('is advised by the command line if a plain retry only replays the failure', async () => {
    const [plain, marked] = [await jobs.failed(), await jobs.failed()]
    await runQuery(
      server.db,
      sql`insert into millrace.steps (run_id, name, kind, state, position, seen, attempts, bytes, started_at)
        values (${marked}::bigint, 'mark', 'run', 'succeeded', 5, 4, 1, 0, now())`,
    )
    const retry = async (id: number): Promise<string> =>
      (await run(['jobs', 'retry', 'order', String(id)], { env: envOf(server) })).err
    expect([await retry(plain), await retry(marked)]).toEqual([
      '',
      expect.stringMatching(/after ship.*--from-step/),
    ])
    for (const id of [plain, marked]) await jobs.reaches(id, 'failed')
  })

  it('works from the command line', async () => {
    const id = await jobs.failed()
    const cli = (command: string, step: string): Promise<CommandResult> =>
      run(['jobs', command, 'order', String(id), '--from-step', step], { env: envOf(server) })
    const { out } = await cli('steps', 'approval')
    expect(out).toMatch(/approval[^]*ship/)
    expect(out).not.toMatch(/quote|bill/)
    expect(await cli('retry', 'unknown')).toMatchObject({
      code: 1,
      err: expect.stringContaining('a step that the run has saved'),
    })
    expect(await cli('retry', 'approval')).toMatchObject({
      code: 0,
      out: expect.stringContaining('the run continues'),
    })
    await jobs.reaches(id, 'waiting')
    expect(await names(id)).toEqual(['quote', 'bill', 'approval'])
    expect(await cli('retry', 'approval')).toMatchObject({
      code: 1,
      err: expect.stringContaining('has not failed, or'),
    })
  })
})

it('a step that waits for its retry shows its error in lists and on the overview', async () => {
  const id = await jobs.waiting({ key: 'slow', backoff: { baseMs: 3_600_000 } })
  jobs.broken.add(id)
  await order.signal(id, 'approval')
  const error = expect.stringContaining('carrier')
  await expect
    .poll(() => client.runs({ job: 'order', key: 'slow' }))
    .toMatchObject({ runs: [{ state: 'waiting', error }] })
  expect((await client.overview()).failingQueues[0]).toMatchObject({
    isJob: true,
    failure: { error, nextAttemptAt: expect.any(String) },
  })
})

it("signals by any dedupe key, and doesn't reach the run through another job or tenant", async () => {
  const address = { dedupeKey: '../7 ü?%41' }
  const id = await jobs.waiting({ ...address, tenant: 'acme' })
  for (const action of ['get', 'steps', 'cancel', 'retry', 'token'] as const) {
    await expect(order[action](id, { tenant: 'globex' })).rejects.toMatchObject(notFound)
    await expect(client.job('invoice')[action](id)).rejects.toMatchObject(notFound)
  }
  await expect(order.signal(id, 'approval', 1, { tenant: 'globex' })).rejects.toMatchObject(notFound)
  expect(await order.signal(address, 'approval', { by: 'ada' }, { tenant: 'acme' })).toBe('accepted')
  await expect.poll(() => order.get(address)).toMatchObject({ id, result: { by: 'ada' } })
  expect([await order.signal(id, 'other'), await order.cancel(id)]).toEqual(['ended', false])
})

it.each<[string, () => Promise<unknown>]>([
  ['job', () => client.runs({})],
  ['tenant', () => client.runs({ job: 'order', tenant: '' })],
  ['state', () => client.runs({ job: 'order', state: 'dead' as never })],
  ['cursor', () => client.runs({ job: 'order', cursor: '7' })],
  ['run', () => order.get(1.5)],
  ['run', () => order.get({} as never)],
  ['tenant', () => order.get(1, { tenant: undefined })],
  ['tenantId', () => order.cancel(1, { tenantId: 'acme' } as object)],
  ['key', () => order.cancelAll({} as never)],
  ['key', () => order.cancelAll({ key: undefined, tenant: 'acme' })],
  ['tenantId', () => order.cancelAll({ key: 'k', tenantId: undefined } as never)],
  ['tenant', () => order.cancelAll({ key: 'k' }, { tenant: 'acme' } as object)],
  ['calledRuns', () => order.cancel(1, { calledRuns: 'yes' as never })],
  ['expiresInSeconds', () => jobs.order.token(1, { expiresInSeconds: 1 })],
])('refuses a wrong %s', (field, call) =>
  expect(call()).rejects.toMatchObject({ code: 'INVALID_INPUT', details: { field } }),
)

describe("a run's token", () => {
  const read = (token: string): Promise<Response> =>
    fetch(`${server.url}/v1/run`, { headers: { authorization: `Bearer ${token}` } })

  it('lets a page follow the run to its result', async () => {
    const id = await jobs.waiting({ dedupeKey: 'followed' })
    const { token } = await jobs.order.token({ dedupeKey: 'followed' })
    const seen: LiveRun[] = []
    followRun({ url: server.url, token, onChange: (changed) => void seen.push(changed) })
    await expect
      .poll(() => seen)
      .toEqual([{ state: 'waiting', progress: 'billed', result: null, error: null, endedAt: null }])
    await order.signal(id, 'approval', 7)
    await expect.poll(() => seen.at(-1)).toMatchObject({ state: 'succeeded', result: 7 })
  })

  it('hides the error unless asked, is no token for events, and ends with the tenant', async () => {
    const id = await jobs.failed({ tenant: 'leaving' })
    const [plain, telling] = await Promise.all([
      jobs.order.token(id),
      jobs.order.token(id, { showError: true }),
    ])
    expect(await (await read(plain.token)).json()).toMatchObject({ state: 'failed', error: null })
    expect(await (await read(telling.token)).text()).toContain('carrier')
    expect((await read(plain.token.replace('mr_run_', 'mr_token_'))).status).toBe(401)
    await expect.poll(() => client.tenants.erase('leaving')).toMatchObject({ done: true })
    expect((await read(plain.token)).status).toBe(404)
  })
})

it('millrace jobs lists, shows, signals, retries and cancels, and fails if nothing happened', async () => {
  const cli = (line: string): Promise<CommandResult> =>
    run(['jobs', ...line.split(' ')], { env: envOf(server) })
  const failed = await jobs.failed({ tenant: 'cli' })
  await jobs.waiting({ dedupeKey: 'cli', key: 'turn' })
  await jobs.waiting({ key: 'gone' })
  const lines: [string, number, RegExp][] = [
    ['list', 0, /order +active/],
    ['runs --tenant cli --state failed', 0, /order +failed +cli.*carrier/],
    [`steps order ${failed}`, 0, /ship +run +failed +2/],
    [`steps order ${failed}`, 0, /bill +call .* invoice \d+/],
    [`retry order ${failed}`, 0, /continues/],
    ['signal order key:turn approval', 1, /takes a dedupe key.*jobs runs JOB --key KEY/],
    ['runs order --key turn', 0, /key +dedupe key.* turn +cli /is],
    ['retry order key:cli', 1, /has not failed/],
    [
      'signal order key:cli note {"a":1}',
      0,
      /sent the signal note\nThe run waits for approval, not for note/,
    ],
    [`signal order ${await jobs.waiting()} approval`, 0, /sent the signal approval\n$/],
    ['signal order key:cli note', 1, /already has a signal/],
    ['cancel order key:cli --tenant globex', 1, /no such run/],
    ['steps order key:cli --tenant=', 1, /tenant/],
    ['cancel order key:cli', 0, /cancelled/],
    ['cancel order key:cli', 1, /already ended/],
    ['get order key:cli --json', 0, /"state":"cancelled"/],
    [`cancel order ${await jobs.waiting()} --called-runs`, 0, /cancelled the run/],
    ['cancel-all order', 1, /pass --key, --tenant, or both/],
    ['cancel-all order --key gone --tenant other', 0, /cancelled 0 runs/],
    ['cancel-all order --key gone --no-called-runs', 0, /cancelled 1 run\n/],
    ['get order cli', 2, /must be an id/],
  ]
  for (const [line, status, text] of lines) {
    const { code, out, err } = await cli(line)
    expect([line, code, out + err]).toEqual([line, status, expect.stringMatching(text)])
  }
})

it('millrace jobs groups the failures, translates their stacks, and retries those with one error', async () => {
  const cli = (...words: string[]): Promise<CommandResult> => run(['jobs', ...words], { env: envOf(server) })
  const ids = [await jobs.failed(), await jobs.failed()]
  expect((await cli('failures', 'order')).out).toMatch(/failed +\d+ +\d+ +step "ship": the carrier is down/)
  const folder = mkdtempSync(join(tmpdir(), 'source-map-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const map = join(folder, 'order-jobs.ts.map')
  writeFileSync(map, JSON.stringify({ version: 3, sources: ['ship.ts'], mappings: 'AAAA;'.repeat(500) }))
  const { out } = await cli('attempts', 'order', String(ids[0]), '--source-map', map)
  expect(out).toMatch(/Caused by: .*\n.*ship\.ts:1:1/)
  expect(out).not.toContain('order-jobs.ts')
  jobs.broken.clear()
  expect((await cli('retry-all', 'order', '--error', '')).err).toContain('must not be empty')
  expect(await cli('retry-all', 'order', '--error', 'timed out')).toMatchObject({
    code: 0,
    out: expect.stringContaining('retried 0 runs'),
    err: expect.stringMatching(/No group has this error.*millrace jobs failures order/),
  })
  expect((await cli('retry-all', '--help')).out).toContain('ignore the ids in errors')
  for (const id of ids) expect(await order.get(id)).toMatchObject({ state: 'failed' })
  expect((await cli('retry-all', 'order', '--error', 'carrier is')).out).toMatch(/retried \d+ runs/)
  for (const id of ids) await jobs.reaches(id, 'succeeded')
})

it('millrace jobs retry-all ends no backoff, and names the command that does', async () => {
  const cli = (...words: string[]): Promise<CommandResult> => run(['jobs', ...words], { env: envOf(server) })
  const id = await jobs.waiting({ backoff: { baseMs: 600_000 } })
  jobs.broken.add(id)
  await jobs.order.signal(id, 'approval', true)
  await expect.poll(() => order.get(id)).toMatchObject({ state: 'waiting', error: expect.any(String) })
  jobs.broken.delete(id)
  expect((await cli('retry-all', 'order', '--error', 'carrier is')).err).toMatch(/Still retrying: \d+ run/)
  expect((await cli('retry', 'order', String(id))).code).toBe(0)
  await jobs.reaches(id, 'succeeded')
})

it('says what is wrong with an id from a URL, and with an error page in place of a token', async () => {
  await expect(jobs.order.token('7' as never)).rejects.toThrow('pass `Number(id)`')
  const error = await new Promise<Error>((onError) =>
    followRun({ url: server.url, token: 'Internal Server Error', onError }),
  )
  expect(error.message).toContain("something other than a run's token")
})

it('N5: in a serverless app, a signal over HTTP continues the run, and its token shows the result', async () => {
  const { db, url, rootKey: key } = server
  const [name, ports] = ['serverless', createSystemPorts()]
  const env = {
    DATABASE_URL: server.databaseUrl,
    MILLRACE_ROOT_KEY: key,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  const { transaction, batch } = createMillrace({ db })
  const handler = createRunHandler({ name, ports, transaction, batch, run: ({ step }) => step.waitFor('go') })
  const deployment = await createDeployment({
    name,
    jobs: [{ name, handler, timeoutMs: 5_000 }],
    streams: [],
    ports,
    env,
  })
  await deployment.sync(db)
  const { resources, drains } = openJobDrains(db, env, async () => deployment)
  const api = await createApi(resources, drains)
  const invoke: typeof fetch = async (address, init) => {
    const left: Promise<unknown>[] = []
    const response = await api.fetch(new Request(address, init), env, {
      waitUntil: (work) => void left.push(work),
    } as ExecutionContext)
    while (left.length > 0) await left.pop()
    return response
  }
  const remote = createClient({ url, key, fetch: invoke })
  const { id } = await remote.queue(name).send({ data: null })
  const { token } = await remote.job(name).token(id)
  const shown = async (): Promise<unknown> =>
    (await invoke(`${url}/v1/run`, { headers: { authorization: `Bearer ${token}` } })).json()
  expect(await shown()).toMatchObject({ state: 'waiting' })
  await remote.job(name).signal(id, 'go', 7)
  expect(await shown()).toMatchObject({ state: 'succeeded', result: { value: 7 } })
})
