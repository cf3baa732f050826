import { expect, it } from 'vitest'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { Lease } from '../../../src/webhooks/engine/lane/lease.ts'
import { defaultEngineSettings, shortLease } from '../../../src/webhooks/engine/limits/settings.ts'
import { Flusher, type FlusherOptions, type Writer } from '../../../src/webhooks/engine/save/flush.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { flushPart } from './support/flush-part.ts'

const statementMs = 200
const refusal = new MillraceError('DATABASE_ERROR', 'a constraint is violated', { cause: { code: '23514' } })

// To find 60 refused customers, a flush needs about 120 statements, and so 24 seconds.
it.for([
  ['first', 0],
  ['last', 60],
] as const)(
  "D6: a healthy customer that is saved %s keeps its lease while Postgres refuses 60 others' outcomes",
  async ([, healthy]) => {
    const clock = createDrivenClock(new Date())
    // a process that has run for a while
    await clock.advance(60_000)
    const settings = { ...defaultEngineSettings, ...shortLease }
    const saved = new Set<string>()
    const writers = Array.from({ length: 61 }, (_, n): Writer => {
      const id = n === healthy ? 'healthy' : `refused ${n}`
      const lease = new Lease(clock, settings, { version: 1, secretsForMs: null }, clock.now())
      return {
        lease,
        webhook: { tenant: id },
        takeOutcomes: () => flushPart(id, '', { succeeded: true }),
        renewal: () => flushPart(id, '', { succeeded: false }),
        renewed: (_answer, at) => lease.renewedAt(at),
        written(_outcomes, _answer, at) {
          lease.renewedAt(at)
          saved.add(id)
        },
        notWritten() {},
        lose() {},
      }
    })
    const write: FlusherOptions['write'] = async (all) => {
      await new Promise<void>((resolve) => clock.setTimeout(resolve, statementMs))
      if (all.some(({ webhookId, succeeded }) => succeeded && webhookId !== 'healthy')) throw refusal
      const held = all.map(
        ({ webhookId }) => ({ webhookId, state: 'active', dueInMs: null, version: 1 }) as const,
      )
      return { held, busy: [] }
    }
    const flusher = new Flusher({
      clock,
      settings,
      write,
      writeBeside: write,
      writers: () => writers,
      setAside: async () => 60_000,
      onError() {},
      onLost() {},
      onCaughtUp() {},
      isSpent: () => false,
      outwaitsOutages: () => true,
    })
    flusher.request(0)
    for (let ms = 0; ms < 30_000; ms += 100) {
      await clock.advance(100)
      expect(writers[healthy]!.lease.isOverdue, `overdue after ${ms} ms`).toBe(false)
    }
    flusher.close()
    expect([...saved]).toEqual(['healthy'])
  },
)
