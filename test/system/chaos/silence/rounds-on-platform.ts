import { sleep } from '../../../../src/base/ports/sleep.ts'
import { urlOf } from '../../../runtime/edge/support/driven-endpoints.ts'
import { DrivenPlatform, type PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { contendDatabase } from '../../silence/support/contended-database.ts'
import { turnOffAnnouncements } from '../../silence/support/no-announcements.ts'
import { createRandom } from '../../../support/random.ts'
import type { Silence } from '../history.ts'
import { playRounds } from './play-rounds.ts'
import { declareJobs, scenesFor } from './scenes.ts'
import { drivenWatch } from './watch-silence.ts'

/** What {@link roundsOnPlatform} takes. */
export interface PlatformRounds {
  seed: string
  /** Its cron is left out. If it has an app, that gets jobs. */
  way: PlatformOptions
  rounds: number
}

/**
 * Silent rounds in driven time. Statements are late at random, and some requests fail.
 *
 * @param url of a migrated database
 */
export async function roundsOnPlatform(
  url: string,
  { seed, way, rounds }: PlatformRounds,
): Promise<Silence[]> {
  await turnOffAnnouncements(url)
  const database = await contendDatabase(url)
  const platform = new DrivenPlatform(database, { ...way, cronMs: undefined, app: way.app && declareJobs })
  const { clock, finish } = platform.time
  const luck = createRandom(`${seed} luck`)
  const keepTime = (way.queue ?? way.forwarders) !== undefined
  platform.fault = () => luck.pick([0, 0, 0, 5, 50])
  platform.endpoints.answer = () => ({
    status: keepTime && luck.chance(0.2) ? 500 : 200,
    afterMs: luck.pick([10, 200]),
  })
  try {
    // a serverless app stores its declarations with its first drain
    platform.store.deliver()
    await platform.advance(1_000)
    return await playRounds(
      {
        ...{ store: platform.store, url: urlOf('quiet'), watch: drivenWatch(platform), finish },
        scenes: scenesFor({ runJobs: way.app !== undefined, keepTime }),
        openMs: [0, 30, 150, ...(keepTime ? [1_200] : [])],
        begin: database.begin,
        date: clock.date,
        sleep: (ms) => sleep(clock, ms),
        // after the longest one, no timer of the round before is left
        rest: () => platform.advance(luck.pick([0, 3_000, 65_000])),
      },
      createRandom(seed),
      rounds,
    )
  } finally {
    await platform.close()
    await database.close()
  }
}
