// A commit that notifies holds a lock of the whole server until it is on disk. When such commits queue, a writer, a listener, a
// poller or a drain calls `relay_wakes.sql`, which notifies for all of them. No wake depends on that caller: see `check_relay.sql`.
import { sql } from 'drizzle-orm'
import { within } from '../../base/ports/deadline.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import type { Db, DirectConnection } from './port.ts'
import { runQuery } from './run.ts'
import { quotedName } from './sql-text.ts'

/** For a connection, and for a call, which takes about a second unless it waits behind many commits. */
const answerMs = 15_000
/** In a smaller pool, the app's own statements would wait for the relay. */
const leastPoolSize = 4

/** Who calls the relay. */
export interface RelayCaller {
  /** Asked before each further call. */
  goesOn(): boolean
  signal?: AbortSignal | undefined
}

/**
 * Runs the relay on a session of its own, which a full pool can't keep waiting. Resolves when writers no longer need the
 * relay, or another session runs it.
 */
export async function runRelayOn(
  connect: (signal: AbortSignal) => Promise<DirectConnection>,
  schema: string,
  caller: RelayCaller,
): Promise<void> {
  const session = await connect(AbortSignal.timeout(answerMs))
  await keepCalling((text) => session.query(text), schema, caller).finally(() => session.close())
}

/** Whether the database can spare a connection for {@link runRelay}. */
export function canRelay({ capabilities, pool }: Db): boolean {
  return capabilities.listen ? pool?.hasOneSession !== true : (pool?.size ?? Infinity) >= leastPoolSize
}

/** Like {@link runRelayOn}. If the driver has no sessions, it uses the pool or HTTP. */
export function runRelay(db: Db, caller: RelayCaller): Promise<void> {
  return db.capabilities.listen
    ? runRelayOn((signal) => db.connectDirect({ signal }), db.schema, caller)
    : keepCalling((text) => runQuery(db, sql.raw(text)), db.schema, caller)
}

async function keepCalling(
  query: (text: string) => Promise<Record<string, unknown>[]>,
  schema: string,
  { goesOn, signal }: RelayCaller,
): Promise<void> {
  const bounds = { ms: answerMs, what: 'the relay', signal }
  do {
    const [row] = await within(systemClock, bounds, query(`call ${quotedName(schema)}."relay_wakes"(null)`))
    if (row?.o_continues !== true) return
  } while (goesOn())
}
