import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { ClaimedWebhook } from '../../../src/webhooks/engine/claim/claim.ts'
import { Outbox } from '../../../src/webhooks/engine/save/outbox.ts'
import {
  isSettledBy,
  Progress,
  type Entry,
  type Settled,
} from '../../../src/webhooks/engine/read/progress.ts'

describe('the progress of a webhook', () => {
  it('stores up to the first event that is not settled, and no further (W1)', () => {
    const progress = new Progress(10)
    const [a, b, c] = [11, 14, 20].map((offset) => progress.add(offset, 5))
    expect(progress.lowWater()).toBe(10)
    progress.settle(b!)
    expect(progress.lowWater()).toBe(10)
    progress.settle(a!)
    expect(progress.lowWater()).toBe(19)
    progress.settle(c!)
    progress.scannedTo(25)
    expect(progress.lowWater()).toBe(25)
    expect(progress.bytes).toBe(0)
  })

  it('counts what is settled until the database has it: that is what a crash sends again', () => {
    const progress = new Progress(0)
    const entries = [1, 2, 3].map((offset) => progress.add(offset, 1))
    for (const entry of entries.slice(0, 2)) progress.settle(entry)
    expect([progress.size, progress.storable]).toEqual([3, 2])
    progress.stored(1)
    expect([progress.size, progress.storable]).toEqual([2, 1])
    progress.stored(2)
    expect([progress.size, progress.storable]).toEqual([1, 0])
  })

  it('reads again what it was set back over', () => {
    const progress = new Progress(0)
    const entries = [1, 2, 3].map((offset) => progress.add(offset, 7))
    progress.settle(entries[0]!)
    progress.settle(entries[1]!)
    progress.rewind(2)
    expect([progress.scanned, progress.lowWater(), progress.bytes]).toEqual([2, 2, 0])
    progress.settle(entries[2]!)
    expect([progress.lowWater(), progress.open]).toEqual([2, 0])
    const again = progress.add(3, 7)
    expect([progress.lowWater(), progress.open, progress.bytes]).toEqual([2, 1, 7])
    progress.settle(again)
    progress.settle(again)
    expect([progress.lowWater(), progress.open, progress.bytes]).toEqual([3, 0, 0])
  })

  it('keeps an event settled that one worker left open and the next one finished (W1)', () => {
    const progress = new Progress(0)
    progress.add(1, 1)
    progress.settle(progress.add(2, 1))
    const known = { to: 9, open: [1, 2, 5, 7], done: [5] }
    expect(progress.settledBeyond(known)).toEqual({ to: 9, open: [1, 7] })
  })

  it('saves every success with the second flush after it, whatever the order (W1)', () => {
    const step = fc.tuple(fc.constantFrom('read', 'settle', 'settle', 'flush'), fc.nat(20))
    fc.assert(
      fc.property(fc.array(step, { size: 'max', maxLength: 100 }), (steps) => {
        const stored = { offset: 0, settled: null as Settled | null }
        const progress = new Progress(0)
        const outbox = new Outbox({ ...stored, saturated: false } as ClaimedWebhook, 'token', {
          now: () => 0,
        })
        const entries: Entry[] = []
        let atLastFlush: Entry[] = []
        const isLeft = ({ offset }: Entry) => offset > stored.offset && !isSettledBy(stored.settled)(offset)
        for (const [what, number] of steps) {
          for (let more = what === 'read' ? number % 5 : 0; more > 0; more--)
            entries.push(progress.add(progress.scanned + 1, 1))
          const open = entries.filter(({ settled }) => !settled)
          if (what === 'settle' && open.length > 0) progress.settle(open[number % open.length]!)
          if (what !== 'flush') continue
          const outcomes = outbox.take(progress, { saturated: false, renew: true, release: false })!
          Object.assign(stored, { offset: outcomes.offset, settled: outcomes.settled ?? stored.settled })
          outbox.written(false)
          progress.stored(outcomes.offset)
          expect(atLastFlush.filter(isLeft)).toEqual([])
          expect(open.filter(isLeft)).toEqual(open)
          atLastFlush = entries.filter(({ settled }) => settled)
          expect(outbox.hasPutOff).toBe(atLastFlush.some(isLeft))
        }
      }),
      { numRuns: 300 },
    )
  })

  it('never stores beyond an event that is not settled, whatever the order (W1)', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.constantFrom('add', 'settle', 'store'), fc.nat(50)), { maxLength: 200 }),
        (steps) => {
          const progress = new Progress(0)
          const entries: Entry[] = []
          let stored = 0
          for (const [what, number] of steps) {
            if (what === 'add') entries.push(progress.add(progress.scanned + 1 + (number % 3), 1))
            const entry = entries[number % Math.max(1, entries.length)]
            if (what === 'settle' && entry !== undefined) progress.settle(entry)
            if (what === 'store') progress.stored((stored = progress.lowWater()))
            const open = entries.find(({ settled }) => !settled)
            expect(progress.lowWater()).toBe(open === undefined ? progress.scanned : open.offset - 1)
            expect(progress.open).toBe(entries.filter(({ settled }) => !settled).length)
            expect(progress.size).toBe(entries.filter(({ offset }) => offset > stored).length)
          }
        },
      ),
    )
  })

  it('whoever gives a webhook back leaves to the next one just what is not settled (W1)', () => {
    const step = fc.tuple(
      fc.constantFrom('read', 'read', 'settle', 'settle', 'settle', 'flush', 'change', 'release'),
      fc.nat(20),
    )
    fc.assert(
      fc.property(fc.array(step, { size: 'max', maxLength: 100 }), (steps) => {
        const stored = { offset: 0, settled: null as Settled | null, version: 0 }
        const settled = new Set<number>()
        /** Nobody wanted them when the database was told so. */
        const passed = new Set<number>()
        const isLeft = (offset: number): boolean =>
          offset > stored.offset && !isSettledBy(stored.settled)(offset)
        /** Each change has the webhook want other events. */
        const wants = (version: number, offset: number): boolean => (version + offset) % 3 > 0
        const claim = () => ({
          version: (stored.version += 1),
          progress: new Progress(stored.offset),
          outbox: new Outbox({ ...stored, saturated: false } as ClaimedWebhook, 'token', { now: () => 0 }),
          entries: [] as Entry[],
        })
        let lane = claim()
        /** As write_webhooks does. Returns whether the lease is released. */
        const flush = (release: boolean): boolean => {
          const { progress, outbox, version } = lane
          const outcomes = outbox.take(progress, { saturated: false, renew: false, release })
          if (outcomes === null) return false
          const isCurrent = version === stored.version
          if (isCurrent) stored.offset = Math.max(stored.offset, outcomes.offset)
          if (isCurrent || outcomes.changed) stored.settled = outcomes.settled ?? stored.settled
          outbox.written(!isCurrent)
          if (isCurrent) progress.stored(outcomes.offset)
          for (let offset = 1; isCurrent && offset <= progress.scanned; offset++)
            if (!isLeft(offset) && !settled.has(offset)) passed.add(offset)
          return release && (isCurrent || outcomes.changed)
        }
        for (const [what, number] of steps) {
          const { progress, entries, version } = lane
          for (let more = what === 'read' ? number % 5 : 0; more > 0; more--) {
            const next = progress.scanned + 1
            if (isLeft(next) && wants(version, next)) entries.push(progress.add(next, 1))
            else progress.scannedTo(next)
          }
          const entry = entries[number % Math.max(1, entries.length)]
          if (what === 'settle' && entry !== undefined) {
            progress.settle(entry)
            settled.add(entry.offset)
          }
          if (what === 'change') stored.version += 1
          if (what === 'flush') flush(false)
          if (what !== 'release') continue
          while (!flush(true));
          for (let offset = 1; offset <= Math.max(progress.scanned, ...settled); offset++)
            expect([offset, isLeft(offset)]).toEqual([offset, !settled.has(offset) && !passed.has(offset)])
          lane = claim()
        }
      }),
      { numRuns: 300 },
    )
  })

  it('leaves no worker a retry whose success was saved, and all that was never sent, whoever dies (W1)', () => {
    const kinds = ['read', 'read', 'succeed', 'fail', 'fail', 'retry', 'retry', 'flush', 'flush'] as const
    const step = fc.tuple(fc.constantFrom(...kinds, 'change', 'release', 'die'), fc.nat(20))
    fc.assert(
      fc.property(fc.array(step, { size: 'max', maxLength: 100 }), (steps) => {
        const stored = { offset: 0, settled: null as Settled | null, version: 0 }
        const [rows, sent, saved] = [new Set<number>(), new Set<number>(), new Set<number>()]
        /** After a change, the database only takes what is settled with the release. */
        const savedWithRelease = new Set<number>()
        const isLeft = (offset: number): boolean =>
          offset > stored.offset && !isSettledBy(stored.settled)(offset) && !rows.has(offset)
        const claim = () => ({
          version: (stored.version += 1),
          progress: new Progress(stored.offset),
          outbox: new Outbox({ ...stored, saturated: false } as ClaimedWebhook, 'token', { now: () => 0 }),
          unsent: [] as Entry[],
          due: [...rows],
          skips: new Set(Array.from({ length: 500 }, (_, n) => n).filter((n) => !isLeft(n))),
        })
        let lane = claim()
        /** As write_outcomes does. Returns whether the lease is released. */
        const flush = (release: boolean): boolean => {
          const { progress, outbox, version } = lane
          const outcomes = outbox.take(progress, { saturated: false, renew: true, release })!
          const isCurrent = version === stored.version
          if (isCurrent) stored.offset = Math.max(stored.offset, outcomes.offset)
          if (isCurrent || outcomes.changed) stored.settled = outcomes.settled ?? stored.settled
          for (const { offset, state } of outcomes.rows) {
            if (state === 'gone') rows.delete(offset)
            else rows.add(offset)
            if (state === 'gone') (isCurrent ? saved : savedWithRelease).add(offset)
          }
          outbox.written(!isCurrent)
          if (isCurrent) progress.stored(outcomes.offset)
          return release && (isCurrent || outcomes.changed)
        }
        for (const [what, number] of steps) {
          const { progress, outbox, unsent, due, skips } = lane
          for (let more = what === 'read' ? number % 5 : 0; more > 0; more--) {
            const next = progress.scanned + 1
            if (skips.has(next)) progress.scannedTo(next)
            else unsent.push(progress.add(next, 1))
          }
          if (what === 'succeed' || what === 'fail')
            for (const entry of unsent.splice(number % Math.max(1, unsent.length), 1)) {
              if (what === 'fail') outbox.put({ offset: entry.offset, unit: null, state: 'retrying' })
              if (what === 'fail') due.push(entry.offset)
              progress.settle(entry)
              sent.add(entry.offset)
            }
          if (what === 'retry')
            for (const offset of due.splice(number % Math.max(1, due.length), 1)) {
              outbox.put({ offset, unit: null, state: 'gone' })
              progress.finishRow(offset)
            }
          if (what === 'change') stored.version += 1
          if (what === 'flush') flush(false)
          if (what === 'release') while (!flush(true));
          if (what !== 'release' && what !== 'die') continue
          if (what === 'release') for (const offset of savedWithRelease) saved.add(offset)
          savedWithRelease.clear()
          expect([...saved].filter(isLeft)).toEqual([])
          for (let offset = 1; offset <= progress.scanned; offset++)
            if (!sent.has(offset)) expect([offset, isLeft(offset)]).toEqual([offset, true])
          lane = claim()
        }
      }),
      { numRuns: 500 },
    )
  })
})
