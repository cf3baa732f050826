import pg from 'pg'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { JobRun } from '../../src/app/entries/node-app.ts'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import type { shareStatement } from '../../src/postgres/db/share-statement.ts'
import { firstTurns } from '../../src/runtime/node/first-turns.ts'
import { useApps } from './support/apps.ts'

const apps = useApps()

it("an app with twenty jobs doesn't open a connection for each of them, or for each loop", async () => {
  // on a busy machine, statements would stop waiting for their turn
  const timers = vi
    .spyOn(systemClock, 'setTimeout')
    .mockImplementation((fn, ms) => setTimeout(fn, ms === 100 || ms === 300 ? 20_000 : ms))
  const [connects, queries] = [vi.spyOn(pg.Client.prototype, 'connect'), vi.spyOn(pg.Pool.prototype, 'query')]
  onTestFinished(() => [timers, connects, queries].forEach((spy) => spy.mockRestore()))
  const claims = (): number =>
    queries.mock.calls.filter(([query]) => JSON.stringify(query).includes('claim_messages')).length
  const app = apps.create({ name: 'twenty' })
  for (let n = 0; n < 20; n++) app.job(`job-${n}`, {}, () => {})
  await app.start()
  await expect.poll(claims).toBeGreaterThanOrEqual(20)
  // usually four, but loops poll while LISTEN is slow to start
  expect(connects.mock.calls.length).toBeLessThanOrEqual(8)
})

it('N6: a statement that hangs or fails at the start does not keep the others from being sent', async () => {
  const inTurn = firstTurns(1)
  void inTurn(() => new Promise(() => {}))
  await expect(inTurn(() => Promise.reject(new Error('lost')))).rejects.toThrow('lost')
  expect(await inTurn(async () => 'sent')).toBe('sent')
})

it('runs share their getters, which still work in a copy or a proxy of a run', async () => {
  const app = apps.create({ name: 'getters' })
  const runs: JobRun[] = []
  const job = app.job('getters', {}, (run) => {
    runs.push(run)
    expect({ ...run }.signal).toBe(new Proxy(run, {}).signal)
    return { ...run }.step.run('id', () => run.id)
  })
  const sent = [await job.send(), await job.send()]
  await app.start()
  for (const { id } of sent) await expect.poll(() => job.get(id)).toMatchObject({ result: id })
  expect(new Set(runs.map((run) => Object.getOwnPropertyDescriptor(run, 'step')!.get)).size).toBe(1)
})

it.each(['its first calls', 'later calls'])(
  'close waits for sends and publishes that are %s',
  async (when) => {
    const app = apps.create({ name: 'closing' })
    const job = app.job('closing', {}, () => {})
    const stream = app.stream('closing')
    if (when === 'later calls') await job.send()
    const calls = Array.from({ length: 30 }, (_, n) => [
      job.send(n, n % 2 === 0 ? {} : { dedupeKey: `${when} ${n}` }),
      stream.publish({ type: 'closed', data: n }),
    ])
    const outcomes = Promise.allSettled(calls.flat())
    await app.close()
    expect((await outcomes).filter(({ status }) => status === 'rejected')).toEqual([])
  },
)

it('calls share statements if timers were faked before Millrace was imported', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const anew = '../../src/postgres/db/share-statement.ts?faked'
  const loaded = (await import(anew)) as { shareStatement: typeof shareStatement }
  const share = loaded.shareStatement<number, number>(async (items) => items, { maxItems: 10 })
  expect(await Promise.all([share([1]), share([2])])).toEqual([[1], [2]])
})
