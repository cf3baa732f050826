import type { SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { passingRefused } from '../../postgres/db/set-aside.ts'
import { alertsAreDue, publishAlerts, readersAreStalled, reportReaders } from '../../admin/health/alerts.ts'
import { locksAreForgotten, maxPurged, purgeLocks } from '../../work/locks/purge-locks.ts'
import type { Clock, Ports } from '../../base/ports/ports.ts'
import { sweepIsDue } from '../../work/queues/next-sweep.ts'
import { sweepQueues } from '../../work/queues/sweep-queues.ts'
import { retentionIsDue, runRetention } from '../../events/streams/retention.ts'
import { erasuresAreDue, runErasures } from '../../admin/tenants/erase-tenant.ts'
import { attemptsAreOld, removeOldAttempts } from '../../webhooks/registry/attempt-retention.ts'
import { continueScans, scansAreDue } from '../../webhooks/registry/daily-scans.ts'

/** What a clean-up task may use. */
export interface CleanUpBounds {
  db: Db
  clock: Clock
  log: Ports['log']
  /** Asked before each statement but the first. */
  mayGoOn(): boolean
  /** Counts statements that are sent without asking, if the platform limits their number. */
  spend?(statements: number): unknown
}

/** What a clean-up task has done. */
export interface CleanedUp {
  removed: number
  /** Messages whose delay or lease had ended. Default: 0. */
  swept?: number
  /** Milliseconds until it has more to do. Default: it doesn't know. */
  nextDueInMs?: number | null
}

/** Deletes or releases what has expired. Any number of processes and drains can run it at once. */
export interface CleanUpTask {
  /** A process runs it after writes to these; null: only when `nextSweepInMs` says so. */
  after: 'streams' | 'queues' | null
  /** A drain runs it if this is true. */
  isDue(db: Db): SQL
  run(bounds: CleanUpBounds): Promise<CleanedUp>
}

/** All of them, for processes and for drains. If one fails, the others still have to run. */
export const cleanUpTasks = {
  sweep: { after: 'queues', isDue: sweepIsDue, run: sweep },
  alerts: {
    after: null,
    isDue: alertsAreDue,
    run: ({ db, log, spend }) =>
      passingRefused(db, { log, spend }, () => publishAlerts(db)).then(() => ({ removed: 0 })),
  },
  retention: {
    after: 'streams',
    isDue: retentionIsDue,
    async run({ db, clock, mayGoOn }) {
      const { deleted, nextDueInMs } = await runRetention(db, { clock, mayGoOn, budgetMs: Infinity })
      return { removed: deleted, nextDueInMs }
    },
  },
  readers: {
    after: 'streams',
    isDue: readersAreStalled,
    run: async ({ db }) => ({ removed: 0, nextDueInMs: await reportReaders(db) }),
  },
  attempts: {
    after: 'streams',
    isDue: attemptsAreOld,
    run: async ({ db, mayGoOn }) => ({ removed: await removeOldAttempts(db, { isOver: () => !mayGoOn() }) }),
  },
  scans: {
    after: 'streams',
    isDue: scansAreDue,
    run: async ({ db, mayGoOn }) => ({ removed: await continueScans(db, mayGoOn) }),
  },
  erasures: {
    after: 'streams',
    isDue: erasuresAreDue,
    async run({ db, mayGoOn }) {
      const { erased, nextDueInMs } = await runErasures(db, () => !mayGoOn())
      return { removed: erased, nextDueInMs }
    },
  },
  locks: {
    after: 'queues',
    isDue: locksAreForgotten,
    async run({ db, mayGoOn }) {
      while ((await purgeLocks(db)) === maxPurged && mayGoOn());
      return { removed: 0 }
    },
  },
} satisfies Record<string, CleanUpTask>

async function sweep({ db, log, mayGoOn, spend }: CleanUpBounds): Promise<CleanedUp> {
  const done = { removed: 0, swept: 0 }
  for (;;) {
    const { released, died, removed, more } = await passingRefused(db, { log, spend }, () => sweepQueues(db))
    done.removed += removed
    done.swept += released + died
    if (!more || !mayGoOn()) return done
  }
}
