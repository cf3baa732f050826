import { within } from '../../../base/ports/deadline.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { connectWatched } from '../pool-watch.ts'
import type { Pool, PooledClient } from './pool.ts'

/** How long a single statement waits for the app's full pool. Short work frees a connection by then. */
const spareAfterMs = 200

/** Two, so that a statement that waits for a lock doesn't hold up the renewal of leases. They close by themselves. */
const spareSettings = {
  max: 2,
  min: 0,
  idleTimeoutMillis: 1000,
  connectionTimeoutMillis: 10_000,
  allowExitOnIdle: true,
}

/** What the pools of `pg` and Neon have besides. */
interface SharedPool<Client extends PooledClient> extends Pool<Client> {
  options: { max: number; password?: unknown; ssl?: unknown }
  Client: unknown
  totalCount: number
  idleCount: number
  waitingCount: number
  listeners(event: 'connect'): ((client: Client) => void)[]
}

/**
 * Connects for a single statement. While long work of the app fills its pool, a second pool with the same settings steps
 * in. Otherwise, leases would run out.
 */
export function connectWithSpare<Client extends PooledClient>(given: object): () => Promise<Client> {
  const pool = given as SharedPool<Client>
  let spare: Pool<Client> | undefined
  /** How many of our statements have waited too long. While the pool hasn't served them, others needn't wait. */
  let overdue = 0
  const connect = (to: Pool<Client>): Promise<Client> => connectWatched(to, () => to.connect())
  return async () => {
    const isFull = pool.totalCount >= pool.options.max && pool.waitingCount >= pool.idleCount
    const usual = connect(pool)
    if (!isFull || (overdue === 0 && (await isServedSoon(usual)))) return usual
    overdue++
    void Promise.allSettled([usual]).then(() => overdue--)
    return firstOf([usual, connect((spare ??= copyOf(pool)))])
  }
}

/** Also false if the pool gives up before that, with a short `connectionTimeoutMillis`. */
function isServedSoon(asked: Promise<unknown>): Promise<boolean> {
  return within(systemClock, { ms: spareAfterMs, what: 'the pool' }, asked).then(
    () => true,
    () => false,
  )
}

/** The class of `pg-pool`, which Neon's pool extends too. The constructor of an app's subclass may take anything. */
function baseClassOf(pool: object): unknown {
  return Object.hasOwn(pool, '_pulseQueue') ? pool.constructor : baseClassOf(Object.getPrototypeOf(pool))
}

function copyOf<Client extends PooledClient>(pool: SharedPool<Client>): Pool<Client> {
  const { options, Client } = pool
  // the pool hides these two when its options are listed
  const settings = { ...options, password: options.password, ssl: options.ssl, Client, ...spareSettings }
  const copy = new (baseClassOf(pool) as new (settings: object) => Pool<Client>)(settings)
  copy.on('error', () => {})
  // they may set a role, for example
  for (const listener of pool.listeners('connect')) copy.on('connect', listener)
  return copy
}

/** Gives back the connection that comes later. If neither comes, it fails like the first. */
async function firstOf<Client extends PooledClient>(asked: Promise<Client>[]): Promise<Client> {
  const first = await Promise.any(asked).catch(() => asked[0]!)
  for (const one of asked)
    one.then(
      (client) => client === first || client.release(),
      () => {},
    )
  return first
}
