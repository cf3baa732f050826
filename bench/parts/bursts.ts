// P26: a burst after a quiet time, when the statistics say that the queue is empty. P28: the jobs of one key.
//
// Each burst has a new database, which was vacuumed and analyzed while its queue was empty. A queue that needs more
// than 2.5 s is judged by what it has done until then. P28 includes the work of the database, so one round trip shows
// as a little more than 1.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'
import { payload } from '../harness/load.ts'
import { createTally, type QueuePeer } from '../harness/queue-peer.ts'
import { openAlone, queueNames, type Alone } from './queues.ts'

/** A queue that takes longer is judged by what it has done until then. */
const longestMs = 2_500
const roundTripMs = 20

const withoutAutovacuum = `do $$ declare t regclass; begin
  for t in select oid from pg_class where relkind = 'r' and oid >= 16384 loop
    execute format('alter table %s set (autovacuum_enabled = off)', t);
  end loop;
end $$`

/** Sends numbered jobs, runs `between`, and works them off. */
async function drain(peer: QueuePeer, count: number, between?: () => Promise<unknown>): Promise<Sample> {
  const jobs = Array.from({ length: count }, (_, n) => ({ ...payload, n }))
  for (let sent = 0; sent < count; sent += 1000) await peer.sendMany(jobs.slice(sent, sent + 1000))
  await between?.()
  const tally = createTally(count)
  const seen = new Set<number>()
  let repeats = 0
  const stop = await peer.start(({ n }) => {
    if (seen.has(n)) repeats++
    else tally.add()
    seen.add(n)
  })
  const cutShort = delay(longestMs).then(() => ({ rate: seen.size / (longestMs / 1000) }))
  const { rate } = await Promise.race([tally.all, cutShort])
  await stop()
  return { rate, repeats }
}

async function burst(lab: Lab, name: string, count: number, analyzed: boolean): Promise<Sample> {
  const { base, peer, close } = await openAlone(lab, name, 'burst')
  await base.pool.query(withoutAutovacuum)
  await drain(peer, 100)
  // in a queue that is in use, autovacuum seldom gets the lock to cut off the empty pages
  await base.pool.query('vacuum (analyze, truncate false)')
  await drain(peer, 10)
  return drain(peer, count, analyzed ? () => base.pool.query('analyze') : undefined).finally(close)
}

function bursting(lab: Lab, queues: Alone[], count: number): Case {
  return {
    id: 'burst',
    title: `${count.toLocaleString('en')} jobs after a quiet time, with old statistics and with fresh ones`,
    units: { rate: 'messages/s', fresh: 'messages/s', share: 'of the fresh rate', repeats: 'repeats' },
    contestants: queues.map(({ peer: { name, settings } }) => ({
      name,
      settings: settings.batched,
      async measure() {
        const old = await burst(lab, name, count, false)
        const fresh = await burst(lab, name, count, true)
        return { rate: old.rate!, fresh: fresh.rate!, share: old.rate! / fresh.rate!, repeats: old.repeats! }
      },
    })),
  }
}

function chain(queues: Alone[], count: number): Case {
  return {
    id: 'chain',
    title: `${count} jobs of one key, with the database ${roundTripMs} ms away`,
    units: { rate: 'messages/s', trips: 'round trips/job' },
    contestants: queues.map(({ peer }) => ({
      name: peer.name,
      settings: peer.settings.inOrder,
      async measure() {
        const worked = await peer.workInOrder(Array.from({ length: count }, () => payload))
        // the clock starts with the first job
        const rate = (worked.rate * (count - 1)) / count
        return { rate, trips: 1000 / rate / roundTripMs }
      },
    })),
  }
}

export const bursts: Part = {
  async open(lab, { quick }) {
    const far: Alone[] = []
    for (const name of queueNames()) far.push(await openAlone(lab, name, 'chain', roundTripMs))
    return {
      cases: [bursting(lab, far, quick ? 1000 : 20_000), chain(far, 30)],
      async close() {
        for (const queue of far) await queue.close()
      },
    }
  },
}
