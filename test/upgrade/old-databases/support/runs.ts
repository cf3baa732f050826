import { createHmac } from 'node:crypto'
import { expect } from 'vitest'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { apiAt, until, type Api } from './api.ts'
import { runScript } from './fixture.ts'
import { sourceSecret } from './shop.ts'

interface Run {
  id: number
  state: string
  result?: unknown
}

const approved = { value: 'yes' }

/** Each order's message, the state that it is left in, and its result in the end. Its name is its dedupe key. */
const orders: Record<string, [message: object, state: string, result: unknown[]]> = {
  done: [{ data: 'nothing' }, 'succeeded', ['before', null, 'before']],
  sleeping: [{ data: 'sleep', key: 'k' }, 'waiting', ['before', null, 'after']],
  behind: [{ data: 'nothing', key: 'k' }, 'queued', ['after', null, 'after']],
  waiting: [{ data: 'wait' }, 'waiting', ['before', approved, 'after']],
  timeout: [{ data: 'timeout' }, 'waiting', ['before', null, 'after']],
  signalled: [{ data: 'sleepAndWait' }, 'waiting', ['before', approved, 'after']],
  calling: [{ data: 'call' }, 'waiting', ['before', 'after', 'after']],
  retrying: [{ data: 'retry' }, 'waiting', ['before', 'after', 'after']],
  failed: [{ data: 'fail' }, 'failed', ['before', 'after', 'after']],
  crashed: [{ data: 'hang' }, 'running', ['before', 'after', 'after']],
}

const pathOf = (name: string): string => `/jobs/order/runs/key:${name}`

function untilOrderIs(api: Api, name: string, wanted: string): Promise<Run> {
  return until<Run>(api, `GET ${pathOf(name)}`, ({ state }) => state === wanted)
}

/** Waits until at least so many runs of a job have succeeded, and returns their results, the oldest first. */
async function resultsOf(api: Api, job: string, count: number): Promise<unknown[]> {
  const request = `GET /runs?job=${job}&state=succeeded`
  const { runs } = await until<{ runs: Run[] }>(api, request, (page) => page.runs.length >= count)
  const details = runs
    .toSorted((a, b) => a.id - b.id)
    .map(({ id }) => api<Run>(`GET /jobs/${job}/runs/${id}`))
  return (await Promise.all(details)).map(({ result }) => result)
}

/** Sends a webhook as GitHub does, and returns the status. */
async function push(port: number, source: string, id: string, secret = sourceSecret): Promise<number> {
  const body = JSON.stringify({ id })
  const headers = {
    'content-type': 'application/json',
    'x-github-event': 'push',
    'x-github-delivery': id,
    'x-hub-signature-256': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`,
  }
  const response = await fetch(`http://127.0.0.1:${port}/in/${source}`, { method: 'POST', headers, body })
  await response.text()
  return response.status
}

export const sellOne = 'update shop.stock set count = count - 1'

/** Leaves runs of the shop in every state. One is still running at the end: kill the shop then. */
export async function fillShop(port: number): Promise<void> {
  const api = apiAt(port)
  for (const [name, [message, state]] of Object.entries(orders)) {
    await api('POST /queues/order/messages', { ...message, dedupeKey: name })
    await untilOrderIs(api, name, state)
  }
  await until<{ steps: unknown[] }>(api, `GET ${pathOf('crashed')}/steps`, ({ steps }) => steps.length > 0)
  await until<{ runs: Run[] }>(api, 'GET /runs?job=child&state=waiting', ({ runs }) => runs.length > 0)
  await api(`POST ${pathOf('signalled')}/signal`, { name: 'approval', ...approved })
  await api('POST /queues/order/messages', { data: 'wait', dedupeKey: 'cancelled' })
  await untilOrderIs(api, 'cancelled', 'waiting')
  await api(`POST ${pathOf('cancelled')}/cancel`)
  await api('PUT /sources/stored', {
    provider: 'github',
    secret: sourceSecret,
    stream: 'code',
    tenant: 'acme',
  })
  await push(port, 'stored', 'forged', 'another secret')
  await push(port, 'stored', 'first')
  await push(port, 'code', 'second')
  await resultsOf(api, 'build', 2)
}

/**
 * Expects the shop to finish all that `fillShop` left, and to run no saved step again.
 *
 * @param db may write the shop's table
 */
export async function expectShopToGoOn(port: number, db: Db): Promise<void> {
  const api = apiAt(port)
  await api(`POST ${pathOf('waiting')}/signal`, { name: 'approval', ...approved })
  await api(`POST ${pathOf('failed')}/retry`)
  for (const [name, [, , result]] of Object.entries(orders))
    expect([name, (await untilOrderIs(api, name, 'succeeded')).result]).toEqual([name, result])
  expect(await api(`GET ${pathOf('cancelled')}`)).toMatchObject({ state: 'cancelled' })
  expect(await resultsOf(api, 'child', 1)).toEqual(['after'])
  await expect.poll(() => resultsOf(api, 'report', 1)).toContain('after')

  // the first two are repeats
  const pushes = { first: 'stored', second: 'code', third: 'stored', fourth: 'code' }
  for (const [id, source] of Object.entries(pushes)) expect(await push(port, source, id)).toBe(200)
  expect(await api('GET /streams/code/events')).toMatchObject({
    events: Object.keys(pushes).map((id) => ({ data: { id } })),
  })
  // since the upgrade, a customer's source doesn't start the job
  expect(await resultsOf(api, 'build', 3)).toEqual([
    ['before', { id: 'first' }],
    ['before', { id: 'second' }],
    ['after', { id: 'fourth' }],
  ])
  expect(await api('GET /sources/stored')).toMatchObject({ rejections: [{ count: 1 }] })

  // the fixture has a change that no process has seen
  await runScript(db, sellOne)
  expect(await resultsOf(api, 'audit', 2)).toEqual(
    [9, 8].map((count) => ['after', { new: { id: 1, count }, old: { count: count + 1 } }]),
  )
}
