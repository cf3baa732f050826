import { migrateDatabase } from '../../support/migrated.ts'
import { createRandom } from '../../support/random.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { checkHistory } from './check/check-history.ts'
import { loseCommits } from './failover/lose-commits.ts'
import { emptyHistory, type Failure, type History, type Violation } from './history.ts'
import { watchBacklog } from './load/backlog.ts'
import { runUnderLoad } from './load/run-under-load.ts'
import { killPools } from './pools/kill-pools.ts'
import { runInWorkerd } from './serverless/run-in-workerd.ts'
import { runOnPlatform, type PlatformChaos } from './serverless/run-on-platform.ts'
import { roundsOnPlatform } from './silence/rounds-on-platform.ts'
import { roundsWithProcesses } from './silence/rounds-with-processes.ts'
import { causeTrouble } from './system/cause-trouble.ts'
import type { Victim } from './system/keep-running.ts'
import { startServices } from './system/start-services.ts'

/** What {@link chaos} takes. */
export interface ChaosOptions {
  seed: string
  /** How long things are killed; what is left to do then takes a while. */
  durationMs: number
  /** How many short rounds follow, each of which ends in silence. */
  rounds: number
}

/** What came out. */
export interface ChaosReport {
  history: History
  violations: Violation[]
  /** What the jobs of an app have done, in words. Default: there were none. */
  runs?: string
}

/** Runs everything under load, kills it at random, and holds what was seen against docs/reference/guarantees.md. */
export async function chaos(
  { seed, durationMs, rounds }: ChaosOptions,
  earlierScript?: string,
): Promise<ChaosReport> {
  const history = await troubleProcesses({ seed, durationMs, rounds }, earlierScript)
  // on servers of its own, because the other guarantees count on all that was committed
  const failover = await loseCommits(createRandom(`${seed} failover`))
  // and because started apps would deliver webhooks, too
  const pools = await killPools(createRandom(`${seed} pools`), 3 + Math.floor(durationMs / 5_000))
  return {
    history,
    violations: [...checkHistory(history), ...failover.violations, ...pools.violations],
    runs: `${failover.summary}; ${pools.summary}`,
  }
}

/**
 * The first part of {@link chaos}: load with trouble, and then silence.
 *
 * @param earlierScript the command of an earlier release, for one API process and one forwarder
 */
export async function troubleProcesses(
  { seed, durationMs, rounds }: ChaosOptions,
  earlierScript?: string,
): Promise<History> {
  const history = emptyHistory()
  const postgres = await startThrowawayPostgres()
  try {
    await migrateDatabase(postgres.url)
    const services = await startServices(postgres.url, history.failures, earlierScript)
    if (earlierScript !== undefined) history.earlierSenders.push(services.forwarders[1]!.name)
    const victims = { ...services, postgres: victimOf(postgres, history.failures) }
    const trouble = (): Promise<void> => causeTrouble(victims, createRandom(`${seed} trouble`), durationMs)
    try {
      await runUnderLoad({ seed, services, history, trouble, alongside: watchBacklog })
      history.silences = await roundsWithProcesses(services, seed, rounds)
    } finally {
      await services.close()
    }
  } finally {
    await postgres.close()
  }
  return history
}

/** Like {@link chaos}, with the invocations of a platform in place of processes. */
export async function serverlessChaos(
  options: PlatformChaos & Pick<ChaosOptions, 'rounds'>,
): Promise<ChaosReport> {
  const { history, violations } = await withDatabase((url) => runOnPlatform(url, options))
  // the trouble has lost wakes, and only a cron makes up for that
  const silences = await withDatabase((url) => roundsOnPlatform(url, options))
  return {
    history: { ...history, silences },
    violations: [...violations, ...checkHistory({ ...emptyHistory(), silences })],
  }
}

/** The load of {@link serverlessChaos} on Durable Objects in workerd. */
export function workerdChaos({
  seed,
  durationMs,
}: Pick<ChaosOptions, 'seed' | 'durationMs'>): Promise<ChaosReport> {
  return withDatabase((url) => runInWorkerd(url, seed, durationMs))
}

async function withDatabase<T>(run: (url: string) => Promise<T>): Promise<T> {
  const postgres = await startThrowawayPostgres()
  try {
    await migrateDatabase(postgres.url)
    return await run(postgres.url)
  } finally {
    await postgres.close()
  }
}

export function victimOf(postgres: ThrowawayPostgres, failures: Failure[]): Victim {
  return {
    name: 'postgres',
    async kill() {
      const failure: Failure = { what: 'postgres', how: 'killed', from: performance.now(), until: Infinity }
      failures.push(failure)
      await postgres.crash()
      failure.until = performance.now()
    },
  }
}
