import { driveDatabase } from '../../../runtime/edge/support/driven-database.ts'
import { DrivenPlatform, type PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { backlogGaps } from '../../../support/backlog-gaps.ts'
import { createRandom } from '../../../support/random.ts'
import type { ChaosReport } from '../chaos.ts'
import { checkHistory } from '../check/check-history.ts'
import { emptyHistory } from '../history.ts'
import { Load } from './load.ts'
import { startTrouble } from './trouble.ts'

/** What {@link runOnPlatform} takes. */
export interface PlatformChaos {
  seed: string
  way: PlatformOptions
  /** The load ends when so many invocations were killed. */
  kills: number
}

/**
 * The chaos run without a forwarder, in driven time.
 *
 * @param url of a migrated database
 */
export async function runOnPlatform(url: string, { seed, way, kills }: PlatformChaos): Promise<ChaosReport> {
  const database = await driveDatabase(url, 3)
  // only a cron makes up for a lost wake
  const options = { cronMs: 300_000, ...way, deployments: [{}, { MILLRACE_MAX_DRAINS: '20' }] }
  const history = emptyHistory()
  const { createEarlierEdge } = way
  const platform: DrivenPlatform = new DrivenPlatform(database, {
    ...options,
    ...(createEarlierEdge && {
      createEarlierEdge(...args) {
        history.earlierSenders.push(platform.processes.at(-1)!.name)
        return createEarlierEdge(...args)
      },
    }),
  })
  const load = new Load(platform, history, createRandom(seed))
  try {
    await load.prepare()
    const trouble = startTrouble(platform, history, createRandom(`${seed} trouble`))
    while (trouble.kills() < kills) {
      await load.write()
      history.backlogChecks.push(await backlogGaps(platform.sql))
    }
    trouble.end()
    await load.finish(10_000)
    for (const { name, failures } of platform.processes)
      history.failures.push(...failures.map((failure) => ({ ...failure, what: name })))
    const excesses = platform.excesses.map((what) => ({ guarantee: 'limits', what }))
    return { history, violations: [...checkHistory(history), ...excesses] }
  } finally {
    await platform.close()
    await database.close()
  }
}
