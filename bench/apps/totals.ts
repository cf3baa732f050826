// What each process of the part `consumers` does with its events, whichever tool brings them: it keeps a total for each account.
import { setTimeout as delay } from 'node:timers/promises'
import { monotonicMs } from '../harness/clock.ts'
import { payload } from '../harness/load.ts'
import { answer } from './answer.ts'

/** `at` is when it was published. */
export type Order = typeof payload & { account: string; at: number }

interface Client {
  query(text: string, values: unknown[]): Promise<unknown>
}

/** A tool that applies a stream of orders to the table `totals`, exactly once. */
export interface Projection {
  publish(orders: Order[]): Promise<unknown>
  /** Follows the stream from its saved offset, with its default batches unless a size is given. May be called again. */
  start(batchSize?: number): Promise<void>
  /** Empties the table, and has the started tool read the stream again. Only for the tools that catch up. */
  rebuild?(): Promise<unknown>
}

const accounts = 100
const addMany = `insert into totals select * from unnest($1::text[], $2::bigint[])
  on conflict (account) do update set total = totals.total + excluded.total`

let published = 0
let applied = 0
let delays: number[] | undefined

/** The handler. */
export async function addToTotals(tx: Client, events: readonly { data: Order }[]): Promise<void> {
  const sums = new Map<string, number>()
  for (const { data } of events) sums.set(data.account, (sums.get(data.account) ?? 0) + data.total)
  await tx.query(addMany, [[...sums.keys()], [...sums.values()]])
  applied += events.length
  delays?.push(...events.map(({ data }) => monotonicMs() - data.at))
}

function commandsOf(tool: Projection) {
  const publish = (count: number): Promise<unknown> =>
    tool.publish(
      Array.from({ length: count }, () => ({
        ...payload,
        account: `account-${published++ % accounts}`,
        at: monotonicMs(),
      })),
    )
  return {
    start: (batchSize: number | null): Promise<void> => tool.start(batchSize ?? undefined),
    async rebuild(): Promise<void> {
      applied = 0
      await tool.rebuild!()
    },
    async publish({ count, atOnce }: { count: number; atOnce: number }): Promise<void> {
      for (let left = count; left > 0; left -= atOnce) await publish(Math.min(left, atOnce))
    },
    /** One by one, each on time whether or not the one before has committed. */
    async publishSteadily({ count, perSecond }: { count: number; perSecond: number }): Promise<void> {
      await Promise.all(
        Array.from({ length: count }, (_, n) => delay((n * 1000) / perSecond).then(() => publish(1))),
      )
    },
    /** Waits until the handler has had this many events. */
    async reach(count: number): Promise<void> {
      while (applied < count) await delay(20)
    },
    /** Returns the delays since the last call, in ms. None are recorded before the first. */
    takeDelays(): number[] {
      const taken = delays ?? []
      delays = []
      return taken
    },
  }
}

export type TotalsCommands = ReturnType<typeof commandsOf>

export function serveTotals(tool: Projection): void {
  answer(commandsOf(tool))
}
