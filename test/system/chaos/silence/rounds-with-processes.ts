import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { createMillrace } from 'millrace'
import { createNodePostgresDb } from 'millrace/node-postgres'
import { turnOffAnnouncements } from '../../silence/support/no-announcements.ts'
import { createRandom } from '../../../support/random.ts'
import { startReceiver } from '../../../support/receiver.ts'
import type { Silence } from '../history.ts'
import type { Services } from '../system/start-services.ts'
import { playRounds, type SilentInstallation } from './play-rounds.ts'
import { scenesFor } from './scenes.ts'
import { realWatch } from './watch-silence.ts'

/** Silent rounds with real forwarders, after all other load has ended. */
export async function roundsWithProcesses(
  { databaseUrl: url, forwarders }: Services,
  seed: string,
  rounds: number,
  changes: Partial<SilentInstallation> = {},
): Promise<Silence[]> {
  await turnOffAnnouncements(url)
  // they would still act on what was announced before
  await Promise.all(forwarders.map((forwarder) => forwarder.kill()))
  const pool = new pg.Pool({ connectionString: url })
  const store = createMillrace({
    db: createNodePostgresDb({ url }),
    webhooks: { targets: { allowInsecure: true } },
  })
  const receiver = await startReceiver()
  const luck = createRandom(`${seed} luck`)
  receiver.answer(() => ({ status: luck.chance(0.2) ? 500 : 200 }))
  const begin: SilentInstallation['begin'] = async () => {
    const tx = await pool.connect()
    await tx.query('begin')
    return { tx, end: (how) => tx.query(how).then(() => tx.release()) }
  }
  try {
    return await playRounds(
      {
        ...{ store, begin, url: receiver.url, openMs: [0, 30, 150], sleep: delay },
        scenes: scenesFor({ runJobs: false, keepTime: true }),
        watch: realWatch(async (text, values) => (await pool.query(text, values)).rows),
        date: () => new Date(),
        finish: (work) => work,
        rest: async () => {},
        ...changes,
      },
      createRandom(seed),
      rounds,
    )
  } finally {
    await Promise.all([store.close(), pool.end(), receiver.close()])
  }
}
