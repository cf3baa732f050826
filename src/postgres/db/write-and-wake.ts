import { systemClock as clock } from '../../base/ports/system-ports.ts'
import { writeInBurst, type Write, type WriteResult } from './burst-wakes.ts'
import type { Db } from './port.ts'
import { canRelay, runRelay } from './run-relay.ts'
import { canShare } from './share-statement.ts'
import { wakesAfterCommit } from './wake-after-commit.ts'

/** A process that hasn't written for this long leaves the relay to others, so that it can end. */
const idleMs = 1_000
/** The pause after a relay has failed, for example for lack of a grant or a connection. */
const retryMs = 5_000

/** By Drizzle's database, which the wrappers of a `Db` share. */
const writers = new WeakMap<object, { writtenAt: number; mayRelayAt: number }>()

/** Runs a write in a caller's transaction, and sees to it that workers are woken when that commits. */
export async function writeAndWake<Result extends WriteResult>(
  db: Db,
  write: Write<Result>,
): Promise<Result> {
  const wakes = wakesAfterCommit(write.tx)
  if (wakes !== undefined) {
    const result = await write.run('')
    wakes[`${write.kind}s`].add(result.id)
    return result
  }
  // where a statement can't outlive its request, the relay is left to drains and forwarders
  if (!canShare(db) || !canRelay(db)) return write.run(null)
  const result = await (db.capabilities.listen ? writeInBurst(db, write) : write.run('relay'))
  noteWrite(db, result.woken === 'crowded')
  return result
}

function noteWrite(db: Db, isCrowded: boolean): void {
  const writer = writers.get(db.drizzle) ?? { writtenAt: 0, mayRelayAt: -Infinity }
  writer.writtenAt = clock.now()
  if (!isCrowded || writer.writtenAt < writer.mayRelayAt) return
  writers.set(db.drizzle, writer)
  writer.mayRelayAt = Infinity
  runRelay(db, { goesOn: () => clock.now() - writer.writtenAt < idleMs }).then(
    () => writers.delete(db.drizzle),
    () => (writer.mayRelayAt = clock.now() + retryMs),
  )
}
