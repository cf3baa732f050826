import {
  startObjectsPlatform,
  type ObjectsPlatform,
} from '../../../runtime/workerd/support/objects-platform.ts'
import { createRandom, type Random } from '../../../support/random.ts'
import type { ChaosReport } from '../chaos.ts'
import { checkHistory } from '../check/check-history.ts'
import { emptyHistory, type History } from '../history.ts'
import { longestStallMs } from '../load/webhook-profiles.ts'
import { Load } from './load.ts'
import { OrderLoad } from './order-load.ts'

/** A request may arrive this long after its sender was killed. */
const onItsWayMs = 2_000

/**
 * The chaos run with real Durable Objects, in real time and without a cron. Objects are killed during their attempts, the
 * scheduler is reset, and workerd is restarted.
 *
 * @param url of a migrated database
 */
export async function runInWorkerd(url: string, seed: string, durationMs: number): Promise<ChaosReport> {
  const platform = await startObjectsPlatform(url)
  const history = emptyHistory()
  const load = new Load(platform, history, createRandom(seed))
  const orders = new OrderLoad(platform, createRandom(`${seed} orders`))
  const random = createRandom(`${seed} trouble`)
  try {
    await load.prepare([0, 1_000, 2_000, 5_000, 10_000], longestStallMs)
    await orders.prepare()
    for (const endAt = platform.now + durationMs; platform.now < endAt;) {
      await orders.write()
      await load.write(600)
      await causeTrouble(platform, history, random)
    }
    await orders.endSchedule()
    await load.finish(1_000)
    const { violations, summary } = await orders.finish()
    return { history, violations: [...checkHistory(history), ...violations], runs: summary }
  } finally {
    await platform.close()
  }
}

async function causeTrouble(platform: ObjectsPlatform, { failures }: History, random: Random): Promise<void> {
  const since = platform.now - onItsWayMs
  const recent = (): string[] => [
    ...new Set(platform.endpoints.arrivals.filter(({ ended }) => ended > since).map(({ sender }) => sender)),
  ]
  const note = (what: string): void => {
    const from = platform.now + onItsWayMs
    failures.push({ what, how: 'killed', from, until: from })
  }
  if (random.chance(0.02)) {
    await platform.restart()
    for (const sender of ['workerd', ...recent()]) note(sender)
  } else if (random.chance(0.4)) {
    const sender = random.pick(['scheduler', ...recent().slice(-3)])
    if (await platform.kill(sender)) note(sender)
  }
}
