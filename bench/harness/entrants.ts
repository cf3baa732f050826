import { fileURLToPath } from 'node:url'
import { lastRelease, type RunOptions } from './options.ts'
import { installMillrace, installPeer } from './project.ts'

/** A tool in a project of its own, with one set of options. */
export interface Entrant {
  name: string
  settings: string
  /** The file in bench/ that exports its `open`. */
  file: string
  variant?: string
  /** Installs it, once. Returns the project's folder. */
  project(): Promise<string>
}

const root = fileURLToPath(new URL('../../', import.meta.url))
const installed = new Map<string, Promise<string>>()

function installOnce(key: string, install: () => Promise<string>): () => Promise<string> {
  return () => installed.get(key) ?? installed.set(key, install()).get(key)!
}

export const millraceFile = 'apps/millrace.ts'

/** This checkout, and that of `--before`. */
export function builds({ before }: RunOptions): Entrant[] {
  const entrant = (name: string, checkout: string): Entrant => ({
    name,
    settings: '`defineApp()` and `app.job`, without options',
    file: millraceFile,
    project: installOnce(name, () => installMillrace(checkout)),
  })
  const own = entrant('Millrace', root)
  return before === undefined ? [own] : [own, entrant(lastRelease, before)]
}

function peer(packages: string[], settings: string, variant?: string): Entrant {
  const [name] = packages as [string]
  return {
    name: variant === undefined ? name : `${name}, ${variant}`,
    settings,
    file: `peers/${name}-app.ts`,
    variant,
    project: installOnce(name, () => installPeer(packages)),
  }
}

export const pgBoss = peer(
  ['pg-boss'],
  'localConcurrency 10, batchSize 100, burstWhenBatchFull, pollingIntervalSeconds 0.5',
)
export const pgBossNotify = peer(['pg-boss'], `${pgBoss.settings}, useListenNotify, notify`, 'notify')
export const graphile = peer(['graphile-worker'], 'concurrentJobs 10')
export const graphileBatching = peer(
  ['graphile-worker'],
  `${graphile.settings}, localQueue.size 500, completeJobBatchDelay 0, failJobBatchDelay 0`,
  'batching',
)
export const bullMq = peer(['bullmq', 'pg'], 'createPostgresBackend, concurrency 10')

function withHono(entrant: Entrant, settings: string = entrant.settings): Entrant {
  const packages = ['hono', '@hono/node-server', 'undici', 'pg-boss', 'graphile-worker']
  return {
    ...entrant,
    settings: `${settings}; a Hono route, and undici`,
    project: installOnce('hono', () => installPeer(packages)),
  }
}

export const pgBossWithHono = withHono(pgBoss)
/** Like Millrace, they deliver an event at once. */
export const listenersWithHono: readonly Entrant[] = [
  withHono(pgBossNotify, 'localConcurrency 1, batchSize 100, burstWhenBatchFull, useListenNotify, notify'),
  withHono(graphile),
  withHono(graphileBatching),
]
