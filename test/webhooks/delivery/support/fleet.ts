import type { Db } from '../../../../src/postgres/db/port.ts'
import type { Clock } from '../../../../src/base/ports/ports.ts'
import { createSystemPorts, systemClock } from '../../../../src/base/ports/system-ports.ts'
import { createWaker, type WakeSubject } from '../../../../src/base/ports/waker.ts'
import { createSubjects } from '../../../../src/postgres/wakes/subjects.ts'
import { Engine, type EngineOptions } from '../../../../src/webhooks/engine/engine.ts'
import {
  defaultEngineSettings,
  type EngineSettings,
} from '../../../../src/webhooks/engine/limits/settings.ts'
import { claimInLoop } from '../../../../src/webhooks/engine/loop.ts'
import { countStatements, kindOf, type CountingDb } from './counting-db.ts'
import { keyIds } from '../../../support/encryption.ts'

/** An engine at work, and the ways to break it. */
export interface Member {
  name: string
  engine: Engine
  counting: CountingDb
  /** From now on every statement fails, as for a process that was killed. */
  cut(): void
  /** The next flush is written, but its answer is lost. */
  loseNextFlush(): void
  /** The next flush does not reach the database. */
  refuseNextFlush(): void
  /** Statements fail for so long. */
  outage(ms: number): void
  wake(subject: WakeSubject | 'all'): void
  stop(withinMs?: number): Promise<void>
}

/** What {@link startMember} takes. */
export interface MemberOptions {
  name: string
  db: Db
  delivery: EngineOptions['delivery']
  settings?: Partial<EngineSettings>
  clock?: Clock
  /** Polls at this interval; absent: never, only wakes count. */
  pollMs?: number
  formatKeys?: EngineOptions['formatKeys']
}

export function startMember({
  name,
  db,
  delivery,
  settings,
  clock,
  pollMs,
  formatKeys,
}: MemberOptions): Member {
  const ports = { ...createSystemPorts(), clock: clock ?? systemClock }
  const counting = countStatements(db)
  const engine = new Engine({
    db: counting.db,
    ports,
    delivery,
    settings: { ...defaultEngineSettings, ...settings },
    environment: null,
    keyIds,
    formatKeys,
  })
  let brokenUntil = 0
  let answersToLose = 0
  let flushesToRefuse = 0
  counting.before((text) => {
    if (flushesToRefuse > 0 && kindOf(text) === 'flush') {
      flushesToRefuse--
      throw new Error('the connection was cut')
    }
    if (ports.clock.now() < brokenUntil) throw new Error('the connection is cut')
  })
  counting.after((text) => {
    if (answersToLose > 0 && kindOf(text) === 'flush') {
      answersToLose--
      throw new Error('the answer was lost')
    }
    if (ports.clock.now() < brokenUntil) throw new Error('the connection was cut')
  })
  const waker = createWaker({
    ports,
    modes: { mode: pollMs === undefined ? 'listening' : 'polling', onMode: () => () => {} },
    polls: { minMs: pollMs ?? 0, maxMs: pollMs ?? 0 },
  })
  const { onWake, wake } = createSubjects()
  const claiming = claimInLoop({ engine, waker, onWake, isListening: () => pollMs === undefined, ports })
  return {
    name,
    engine,
    counting,
    cut: () => void (brokenUntil = Infinity),
    loseNextFlush: () => void answersToLose++,
    refuseNextFlush: () => void flushesToRefuse++,
    outage: (ms) => void (brokenUntil = ports.clock.now() + ms),
    wake,
    async stop(withinMs = 500) {
      waker.close()
      await claiming
      await engine.stop({ withinMs })
    },
  }
}
