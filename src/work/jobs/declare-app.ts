import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { splitRates } from '../queues/configure-queue.ts'
import { loadCalendar, nextBoundary, validateTiming } from '../schedules/timing.ts'
import type { Declarations, StoredJob } from './declarations.ts'
import type { DeployEffects } from './deploy-warnings.ts'

/** Who calls drizzle/functions/jobs/declare_app.sql. */
export interface Declarer {
  app: string
  hash: string
  /** The platform's id of the deploy; '': none. */
  version: string
  url: string | null
  /**
   * If the declarations were replaced: `sync` leaves it at that, `force` applies them, and `contest` may. `ask` never
   * applies any.
   */
  mode: 'sync' | 'contest' | 'force' | 'ask'
  /** For `contest`: how long the newer deployment has to show a sign of life. Default: ten minutes. */
  waitMs?: number | undefined
  /** It runs no jobs, so it doesn't end those that it lacks. */
  isPassive?: boolean
}

/** The result of {@link declareApp}. */
export interface Declared {
  /**
   * Nothing is stored if the database is of another environment (`foreign`, W7), the same deploy has more jobs (`partial`),
   * or the deployment that asks isn't the live one so far (`unproven`, J5).
   */
  outcome: 'applied' | 'current' | 'replaced' | 'foreign' | 'partial' | 'unproven'
  /** With `partial`: it has no id, but the current deployment has one. */
  lacksId?: true
  /** The number of the deployment, if it is stored. */
  id?: number
  /** @internal If it has stored the declarations. */
  effects?: DeployEffects | null
}

/** `wanted`: call again with the declarations. */
type Answer = Declared | { outcome: 'wanted'; now: number } | { outcome: 'taken'; schedule: string }

/** The database counts back from when a statement arrives, which may first have to connect. A new job must miss no event (J3). */
const arrivalMs = 10_000

/**
 * Applies declarations, all or none, if they are the newest. Only then are they sent, in a second statement.
 *
 * @param usedForMs how far back the events go that new jobs get
 * @throws INVALID_INPUT, CONFLICT
 */
export async function declareApp(
  db: Db,
  declarer: Declarer,
  declarations: Declarations,
  usedForMs: () => number,
): Promise<Declared> {
  let answer = await ask(db, { ...declarer, usedForMs: usedForMs() + arrivalMs })
  if (answer.outcome === 'wanted') {
    const since = new Date(answer.now - usedForMs())
    const cronTimes = await cronTimesOf(declarations.jobs, new Date(answer.now))
    // a rate limit replaces both forms of an operator's. The hash leaves the other form out: see checkLimits
    const jobs = declarations.jobs.map((job) => ({ ...job, limits: splitRates(job.limits) }))
    answer = await ask(db, { ...declarer, declarations: { ...declarations, jobs }, cronTimes, since })
  }
  if (answer.outcome !== 'taken') return answer as Declared
  throw new MillraceError(
    'CONFLICT',
    `the cron of the job "${answer.schedule}" needs the schedule of that name, which has another target: rename one of them`,
  )
}

async function ask(db: Db, request: object): Promise<Answer> {
  const json = JSON.stringify({ ...request, environment: db.environment })
  return queryJson<Answer>(
    db,
    sql`select ${qualified(db, 'declare_app')}(${json}::text::jsonb)::text as answer`,
  )
}

async function cronTimesOf(jobs: readonly StoredJob[], now: Date): Promise<Record<string, Date | null>> {
  const times: Record<string, Date | null> = {}
  for (const { name, schedule } of jobs) {
    if (schedule === null) continue
    await loadCalendar()
    try {
      times[name] = nextBoundary(validateTiming(schedule, now), now)
    } catch (error) {
      throw new MillraceError('INVALID_INPUT', `the job "${name}": ${(error as Error).message}`, {
        cause: error,
      })
    }
  }
  return times
}
