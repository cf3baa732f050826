import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import type { Notifier } from '../../../src/postgres/wakes/notifier.ts'
import { createDrivenClock, type DrivenClock } from '../../support/clock.ts'
import {
  createHarness,
  eventually,
  notification,
  soon,
  take,
  type Harness,
  wasWoken,
} from './support/harness.ts'
import { startPooler } from './support/pooler.ts'

let harness: Harness
beforeEach(async () => {
  harness = await createHarness()
})
afterEach(() => harness.close())

const unsupported = expect.objectContaining({ code: 'LISTEN_UNSUPPORTED' }) as MillraceError

/** Drives the clock until the self-test has run out of patience. */
async function untilPolling(notifier: Notifier, clock: DrivenClock): Promise<void> {
  await eventually(async () => {
    await clock.advance(1000)
    expect(notifier.mode).toBe('polling')
  })
}

describe('behind a transaction-mode pooler', () => {
  it('finds out that no notification comes, though LISTEN is accepted', async () => {
    const pooler = await startPooler(harness.url)
    const clock = createDrivenClock()
    const notifier = harness.notifier({ connect: pooler.connect, ports: { ...harness.ports, clock } })
    try {
      const listener = notifier.listen('c')
      notifier.start()
      await untilPolling(notifier, clock)
      expect(notifier.lastError).toEqual(unsupported)
      await expect(soon(listener.ready, 'ready')).rejects.toEqual(unsupported)
      await expect(soon(notifier.listen('d').ready, 'ready')).rejects.toEqual(unsupported)
    } finally {
      await notifier.close()
      await pooler.close()
    }
  })

  it('runs no statement during the self-test, because the pooler would pass its notification on', async () => {
    const pooler = await startPooler(harness.url)
    const connection = await pooler.connect()
    const [query, execute] = [vi.spyOn(connection, 'query'), vi.spyOn(connection, 'execute')]
    const clock = createDrivenClock()
    const notify = vi.fn<() => Promise<void>>(async () => {})
    const notifier = harness.notifier({
      connect: async () => connection,
      ports: { ...harness.ports, clock },
      notify,
    })
    try {
      notifier.start()
      await eventually(() => expect(notify).toHaveBeenCalled())
      notifier.listen('late').ready.catch(() => {})
      notifier.expectWake!()
      await untilPolling(notifier, clock)
      expect([...execute.mock.calls, ...query.mock.calls]).toEqual([['LISTEN "millrace.wake"']])
    } finally {
      await notifier.close()
      await pooler.close()
    }
  })

  it('tries again after five minutes, and listens when the address lets wakes through', async () => {
    const pooler = await startPooler(harness.url)
    const clock = createDrivenClock()
    let pooled = true
    const notifier = harness.notifier({
      connect: (signal) => (pooled ? pooler.connect() : harness.connect(signal)),
      ports: { ...harness.ports, clock },
    })
    try {
      const listener = notifier.listen('c')
      const wake = notifier.attach('s1')
      notifier.start()
      await untilPolling(notifier, clock)
      pooled = false
      await clock.advance(300_000)
      await soon(notifier.waitFor('listening'), 'listening')
      expect(await wasWoken(wake)).toBe(true)
      await harness.outside.query(`select pg_catalog.pg_notify('c', 'x')`)
      expect(await take(listener, 2)).toEqual([{ kind: 'reconnected' }, notification('c', 'x')])
    } finally {
      await notifier.close()
      await pooler.close()
    }
  })
})

it('D3: repeats a failed self-test within seconds if one has passed before', async () => {
  const clock = createDrivenClock()
  let isSameServer = true
  let tests = 0
  const notifier = harness.notifier({
    ports: { ...harness.ports, clock },
    async notify(...given) {
      tests++
      if (isSameServer) await harness.outside.query('select pg_catalog.pg_notify($1, $2)', given)
    },
  })
  notifier.start()
  await soon(notifier.waitFor('listening'), 'listening')
  isSameServer = false
  notifier.onMode((mode) => (isSameServer ||= mode === 'polling'))
  harness.proxy.cut()
  await soon(notifier.waitFor('degraded'), 'degraded')
  // time stands still while it connects, however long that takes
  await clock.advance(2000)
  await eventually(async () => expect(tests).toBe(2))
  await eventually(async () => {
    await clock.advance(1000)
    expect(isSameServer).toBe(true)
  })
  await clock.advance(1000)
  await soon(notifier.waitFor('listening'), 'listening')
})

describe('where LISTEN is refused', () => {
  it('polls, and says why: a standby', async () => {
    const notifier = harness.notifier({
      connect: async (signal) => {
        const connection = await harness.connect(signal)
        const refusal = Object.assign(new Error('cannot execute LISTEN during recovery'), { code: '25006' })
        return { ...connection, execute: () => Promise.reject(refusal) }
      },
    })
    const listener = notifier.listen('c')
    notifier.start()
    await soon(notifier.waitFor('polling'), 'polling')
    expect(notifier.lastError?.message).toContain('cannot execute LISTEN during recovery')
    await expect(listener.ready).rejects.toEqual(unsupported)
    await eventually(async () => expect(await harness.sessions()).toBe(0))
  })

  it('polls, and says why: a driver without sessions', async () => {
    const refusal = new MillraceError('LISTEN_UNSUPPORTED', 'not over HTTP')
    const notifier = harness.notifier({ connect: () => Promise.reject(refusal) })
    notifier.start()
    await soon(notifier.waitFor('polling'), 'polling')
    expect(notifier.lastError).toBe(refusal)
  })

  it('makes no connection with `listen: false`, and warns of nothing', async () => {
    const warnings: unknown[] = []
    const log = { ...harness.ports.log, warn: (fields: unknown) => void warnings.push(fields) }
    const notifier = harness.notifier({ listen: false, ports: { ...harness.ports, log } })
    const listener = notifier.listen('c')
    notifier.start()
    expect(notifier.mode).toBe('polling')
    await expect(listener.ready).rejects.toEqual(unsupported)
    await notifier.close()
    expect(harness.proxy.accepted()).toBe(0)
    expect(warnings).toEqual([])
  })
})

describe('N4: a reader that follows a table', () => {
  it('reads the same without wakes as with them, later', async () => {
    await harness.outside.query('create table public.log (n bigserial primary key, at text)')
    const clock = createDrivenClock()
    const ports = { ...harness.ports, clock }
    const readers = [harness.notifier({ ports }), harness.notifier({ ports, listen: false })].map(follow)
    for (const { notifier } of readers) notifier.start()
    await soon(readers[0]!.notifier.waitFor('listening'), 'listening')

    for (const total of [10, 20, 30]) {
      await writeUntil(total)
      await eventually(() => expect(readers[0]!.seen).toHaveLength(total))
      expect(readers[1]!.seen.length).toBeLessThan(total)
      await eventually(async () => {
        await clock.advance(1000)
        expect(readers[1]!.seen).toHaveLength(total)
      })
    }
    expect(readers[1]!.seen).toEqual(readers[0]!.seen)
    expect(readers[0]!.outcomes).not.toContain('poll')
    expect(readers[1]!.outcomes).not.toContain('woken')

    function follow(notifier: Notifier) {
      const wake = notifier.attach('s1')
      const reader = { notifier, seen: [] as string[], outcomes: new Set<string>() }
      void loop()
      return reader

      async function loop(): Promise<void> {
        for (;;) {
          const rows = await read(reader.seen.length)
          reader.seen.push(...rows)
          if (rows.length > 0) wake.active()
          const outcome = await wake.wait()
          if (outcome === 'aborted') return
          reader.outcomes.add(outcome)
        }
      }
    }

    async function writeUntil(total: number): Promise<void> {
      for (let n = total - 9; n <= total; n++) {
        await harness.outside.query(
          `with row as (insert into public.log (at) values ($1) returning n)
           select pg_catalog.pg_notify('millrace.wake', 's1') from row`,
          [`row ${n}`],
        )
      }
    }

    async function read(after: number): Promise<string[]> {
      const sql = 'select at from public.log where n > $1 order by n'
      return (await harness.outside.query<{ at: string }>(sql, [after])).rows.map((row) => row.at)
    }
  })
})
