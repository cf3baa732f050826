import type { TxOption } from '../../../../src/postgres/db/port.ts'
import type { Random } from '../../../support/random.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { checkSilence } from '../check/check-silence.ts'
import type { Silence } from '../history.ts'
import { queue, stream, tenants, type Scene, type Write, type Writer } from './scenes.ts'
import { watchSilence, type Watch } from './watch-silence.ts'

/** An installation in which nothing repairs a lost wake: no other traffic, polls, crons or announcements. */
export interface SilentInstallation extends Pick<Writer, 'store' | 'date' | 'sleep'> {
  watch: Watch
  /** Where webhooks and messages go. */
  url: string
  scenes: readonly Scene[]
  /** A transaction stays open for one of these times. */
  openMs: readonly number[]
  begin(): Promise<Required<TxOption> & { end(how: 'commit' | 'rollback'): Promise<void> }>
  /** Lets time pass until this has settled. */
  finish<T>(work: Promise<T>): Promise<T>
  /** The pause between two rounds. */
  rest(): Promise<void>
}

/** Plays a scene or two in each round, and watches the silence after it. Stops at the first round that leaves work. */
export async function playRounds(
  installation: SilentInstallation,
  random: Random,
  rounds: number,
): Promise<Silence[]> {
  const { store, date, sleep, scenes, finish } = installation
  const writer: Writer = {
    ...{ store, date, sleep, random, webhookIds: await finish(prepare(installation)) },
    attempt: (write) => writeLater(installation, random, write, random.pick(['commit', 'rollback'])),
    commit: (write) => writeLater(installation, random, write, 'commit'),
  }
  const silences: Silence[] = []
  for (let round = 1; round <= rounds; round++) {
    await installation.rest()
    const picked = new Set([random.pick(scenes), ...(random.chance(0.2) ? [random.pick(scenes)] : [])])
    await finish(Promise.all([...picked].map((scene) => scene(writer))))
    silences.push(await watchSilence(installation.watch, round))
    if (checkSilence(silences.at(-1)!).length > 0) break
  }
  return silences
}

/** Returns the ids of the webhooks. */
async function prepare({ store, url }: SilentInstallation): Promise<string[]> {
  await store.queue(queue).configure({ target: { url, timeoutMs: 5_000 } })
  const ids: string[] = []
  for (const tenant of tenants)
    ids.push(
      (
        await store.webhooks.create(
          orAllTenants({
            stream,
            tenant,
            url,
            timeoutMs: 5_000,
            maxAttempts: 3,
            scheduleMs: [0, 100, 100],
          }),
        )
      ).id,
    )
  return ids
}

async function writeLater(
  { sleep, begin, openMs }: SilentInstallation,
  random: Random,
  write: Write,
  how: 'commit' | 'rollback',
): Promise<void> {
  const [laterMs, holdMs, isAlone] = [random.whole(0, 120), random.pick(openMs), random.chance(0.3)]
  await sleep(laterMs)
  if (isAlone && how === 'commit') return void (await write({}))
  const { tx, end } = await begin()
  try {
    await write({ tx })
    await sleep(holdMs)
  } finally {
    await end(how)
  }
}
