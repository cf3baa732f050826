// P8: claim one, ack one, with ten workers.
//
// Millrace's loops share statements. Each tool first works off 10,000 messages that aren't timed.
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { createMillrace, type Millrace } from '../../src/millrace.ts'
import type { Case, Contestant, Part } from '../harness/case.ts'
import { addDistance, type Distance } from '../harness/distance.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { payload } from '../harness/load.ts'
import { openQueuePeer, openQueuePeers, queuePeerNames } from '../harness/peers.ts'
import { createTally, workUntil, type Handle, type QueuePeer, type Stop } from '../harness/queue-peer.ts'

const workers = 10

/** As {@link QueuePeer}, so that one loop measures all. */
function millracePeer(millrace: Millrace): QueuePeer {
  const queue = millrace.queue<object>('bench')
  const start = async (handle: Handle, more: { prefetch?: number } = {}): Promise<Stop> => {
    const options = { concurrency: workers, ...more }
    const worker = queue.work(({ data }) => handle(data as { n: number }), options)
    return () => worker.stop()
  }
  return {
    name: 'Millrace',
    settings: {
      batched: `work with concurrency ${workers}, prefetch 500`,
      inOrder: `one key; work with concurrency ${workers}`,
      single: `${workers} loops of claim and ack, which share statements where they are under way at once`,
    },
    sendMany: async (many) => void (await queue.sendMany(many.map((data) => ({ data })))),
    start: (handle) => start(handle, { prefetch: 500 }),
    async workInOrder(many) {
      await queue.sendMany(many.map((data) => ({ data, key: 'one' })))
      return workUntil(many.length, start)
    },
    async workSingle(count) {
      const tally = createTally(count)
      const loop = async (): Promise<void> => {
        for (;;) {
          const { messages } = await queue.claim()
          if (messages.length === 0) return
          await queue.ack(messages)
          tally.add()
        }
      }
      await Promise.all(Array.from({ length: workers }, loop))
      return tally.all
    },
    close: () => millrace.close(),
  }
}

/** A job queue in a database of its own. */
export interface Alone {
  base: Base
  peer: QueuePeer
  close(): Promise<void>
}

export const queueNames = (): string[] => ['Millrace', ...queuePeerNames()]

/** Opens one of {@link queueNames}, with its server `roundTripMs` away. */
export async function openAlone(lab: Lab, name: string, purpose: string, roundTripMs = 0): Promise<Alone> {
  const base = await lab.openBase(`${purpose}-${name}`)
  let distance: Distance | undefined
  async function reach(url: string): Promise<string> {
    if (roundTripMs === 0) return url
    distance = await addDistance(Number(new URL(url).port), roundTripMs)
    return Object.assign(new URL(url), { port: distance.port }).href
  }
  const db =
    name === 'Millrace' ? createNodePostgresDb({ url: await reach(base.url), maxConnections: 20 }) : null
  const peer = db ? millracePeer(createMillrace({ db })) : await openQueuePeer(name, base.url, reach)
  return {
    base,
    peer,
    async close() {
      await peer.close()
      await db?.close()
      await base.close()
      distance?.close()
    },
  }
}

/** Sends so many, a thousand a call. */
async function sendAll(peer: QueuePeer, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent += 1000) {
    await peer.sendMany(Array.from({ length: Math.min(1000, count - sent) }, () => payload))
  }
}

function single(peer: QueuePeer, count: number): Contestant {
  return {
    name: peer.name,
    settings: peer.settings.single,
    async measure() {
      await sendAll(peer, count)
      return { rate: (await peer.workSingle(count)).rate }
    },
  }
}

export const queues: Part = {
  async open(lab, { quick }) {
    const base = await lab.openBase('queues')
    const peers = [millracePeer(createMillrace({ db: base.db })), ...(await openQueuePeers(base.url))]
    const warmUp = quick ? 100 : 10_000
    for (const peer of peers) {
      await sendAll(peer, warmUp)
      await workUntil(warmUp, (handle) => peer.start(handle))
    }
    const few = quick ? 200 : 1000
    const cases: Case[] = [
      {
        id: 'work-single',
        title: `claim one, ack one, ${workers} workers`,
        units: { rate: 'messages/s' },
        contestants: peers.map((peer) => single(peer, few)),
      },
    ]
    return {
      cases,
      async close() {
        for (const peer of peers) await peer.close()
        await base.close()
      },
    }
  },
}
