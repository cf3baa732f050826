import { expect, it } from 'vitest'
import { Lease } from '../../../src/webhooks/engine/lane/lease.ts'
import { defaultEngineSettings, shortLease } from '../../../src/webhooks/engine/limits/settings.ts'
import { Flusher, type Writer } from '../../../src/webhooks/engine/save/flush.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { flushPart } from './support/flush-part.ts'

const statementMs = 200

/** Each statement takes 200 ms. The witness is the last webhook, and has something new for every flush. */
async function flushBeside(pages: number, webhooks: number) {
  const clock = createDrivenClock(new Date())
  const settings = { ...defaultEngineSettings, ...shortLease }
  const [savedAt, overdue] = [new Map<string, number[]>(), new Set<string>()]
  function writer(id: string, count: number, isBusy = false): Writer {
    const lease = new Lease(clock, settings, { version: 1, secretsForMs: null }, clock.now())
    const log = Array.from({ length: count }, () => ({ answer: 'x'.repeat(16_384), error: null }))
    const renewed = (_: unknown, at: number): void => {
      if (lease.isOverdue) overdue.add(id)
      lease.renewedAt(at)
    }
    return {
      lease,
      webhook: { tenant: isBusy ? 'witness' : 'large' },
      takeOutcomes: () => flushPart(id, '', { log: savedAt.has(id) ? [] : (log as never) }),
      renewal: () => flushPart(id, ''),
      renewed,
      written(_, answer, at) {
        renewed(answer, at)
        savedAt.set(id, [...(savedAt.get(id) ?? []), clock.now()])
        if (isBusy) flusher.request(250)
      },
      notWritten() {},
      lose: () => void overdue.add(id),
    }
  }
  const writers = [
    ...Array.from({ length: webhooks }, (_, n) => writer(`large ${n}`, pages)),
    writer('witness', 0, true),
  ]
  const write: ConstructorParameters<typeof Flusher>[0]['write'] = async (all) => {
    const isHuge = all.some(({ log }) => log.length > 200)
    await new Promise<void>((resolve) => clock.setTimeout(resolve, isHuge ? 10 * statementMs : statementMs))
    return {
      held: all.map(({ webhookId }) => ({ webhookId, state: 'active', dueInMs: null, version: 1 })),
      busy: [],
    }
  }
  const flusher = new Flusher({
    clock,
    settings,
    write,
    writeBeside: write,
    writers: () => writers,
    setAside: () => Promise.reject(new Error('nothing is refused')),
    onError() {},
    onLost() {},
    onCaughtUp() {},
    isSpent: () => false,
    outwaitsOutages: () => true,
  })
  const times = [clock.now()]
  flusher.request(0)
  await clock.advance(70_000)
  flusher.close()
  times.push(...savedAt.get('witness')!)
  const longestGapMs = Math.max(...times.slice(1).map((at, n) => at - times[n]!))
  return { saved: savedAt.size, overdue: [...overdue], longestGapMs }
}

it.each([
  [30, 300],
  [300, 30],
])(
  "D6: %i large responses at each of %i endpoints delay no other webhook's saves, and all leases last",
  async (pages, webhooks) => {
    const { longestGapMs, ...rest } = await flushBeside(pages, webhooks)
    expect(rest).toEqual({ saved: webhooks + 1, overdue: [] })
    expect(longestGapMs).toBeLessThanOrEqual(250 + statementMs)
  },
)
