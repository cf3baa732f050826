import { existsSync } from 'node:fs'
import type { QueuePeer } from './queue-peer.ts'
import { hasRedis, startRedis } from './redis.ts'
import type { StepEngine } from './step-engine.ts'

const installed = existsSync(new URL('../node_modules', import.meta.url))

/** The job queues of others that are at hand. Says which are not. */
export function queuePeerNames(): string[] {
  if (!installed) return []
  if (!hasRedis) console.log('  BullMQ is left out: redis-server is not on PATH.')
  return ['graphile-worker', 'pg-boss', ...(hasRedis ? ['bullmq'] : [])]
}

/**
 * Opens one of them in a database, or in a Redis of its own.
 *
 * @param reach returns the URL by which to reach a server
 */
export async function openQueuePeer(
  name: string,
  url: string,
  reach: (url: string) => Promise<string> = async (direct) => direct,
): Promise<QueuePeer> {
  if (name !== 'bullmq')
    return load(name, name === 'pg-boss' ? 'openPgBoss' : 'openGraphileWorker', await reach(url))
  const redis = await startRedis()
  const peer = await load<QueuePeer>(name, 'openBullMq', await reach(redis.url))
  return { ...peer, close: () => peer.close().finally(redis.stop) }
}

/** Opens all of them. */
export async function openQueuePeers(url: string): Promise<QueuePeer[]> {
  const peers: QueuePeer[] = []
  for (const name of queuePeerNames()) peers.push(await openQueuePeer(name, url))
  return peers
}

/** Opens each of the engines for steps that are at hand. */
export const stepPeers: ((url: string) => Promise<StepEngine>)[] = installed
  ? [(url) => load('dbos', 'openDbos', url), (url) => load('openworkflow', 'openOpenWorkflow', url)]
  : []

/** By a name that is made up: what bench/ alone has installed must not be needed to check the rest. */
async function load<Peer>(file: string, open: string, url: string): Promise<Peer> {
  const address = new URL(`../peers/${file}.ts`, import.meta.url).href
  const module = (await import(address)) as Record<string, (url: string) => Promise<Peer>>
  return module[open]!(url)
}
