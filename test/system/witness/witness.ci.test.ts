import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import type { TestDatabase } from '../../support/database.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { onWrite, ownedRows, unusedTables } from './support/owned-rows.ts'
import { retryMs, Scene } from './support/scene.ts'
import { alterSchema, knownTroubles, largeTroubles, tableTroubles, type Trouble } from './support/troubles.ts'
import { watchDatabase, type WatchedDatabase } from './support/watched-database.ts'

const seed = testSeed()
const ways: Record<string, PlatformOptions> = {
  'a started app': { forwarders: 1 },
  drains: { queue: {}, cronMs: 60_000 },
}
/** The time after each round of events. Together they outlast a lease, whose end would cause repeats, and the pause between clean-ups. */
const gapsMs = [500, 3_000, 25_000, 30_000, 5_000]
/** What was set aside is tried again within an hour. */
const recoveryMs = 2 * 3_600_000

let created: TestDatabase
let database: WatchedDatabase
beforeAll(async () => {
  created = await createMigratedDatabase()
  database = await watchDatabase(created.url)
})
afterAll(async () => {
  await database.close()
  await created.drop()
})

/** Both customers publish before, during and after the trouble. */
async function expectNoHarm(trouble: Trouble, way: string): Promise<void> {
  const random = createRandom(`${seed} ${trouble.name}`)
  const scene = new Scene(database, ways[way]!)
  const { platform } = scene
  onTestFinished(() => platform.close().finally(database.empty))
  const explain = (): string => [`seed ${seed}`, ...scene.symptoms(), ''].join('\n')
  await scene.open()

  const ongoing = await trouble.begin(scene, random)
  try {
    for (const [round, gapMs] of gapsMs.entries()) {
      scene.publish('troubled')
      scene.publish('witness')
      const busyMs = random.whole(0, 400)
      await platform.advance(busyMs)
      await ongoing.inRound?.(round)
      // this one shares its statements with the other customer's retries
      await platform.advance(retryMs + 50 - busyMs)
      scene.publish('witness')
      await platform.advance(gapMs)
    }
    const harm = scene.harmToWitness()
    if (harm.length > 0) await database.cancelWaits().then(() => platform.advance(100))
    expect(harm, explain()).toEqual([])
  } finally {
    await ongoing.end?.()
  }

  const endsAt = platform.now + recoveryMs
  scene.publish('troubled')
  scene.publish('witness')
  do await platform.advance(35_000)
  while (scene.harmToTroubled().length > 0 && platform.now < endsAt)
  expect([...scene.harmToWitness(), ...scene.harmToTroubled()], explain()).toEqual([])
}

const findOldRows = `
  select 'event' from millrace.events where published_at < now() - interval '720 hours' and type = 'troubled'
  union all select 'attempt' from millrace.attempts where at < now() - interval '720 hours'
  union all select 'run' from millrace.runs r join millrace.queues q on q.id = r.queue_id
    where q.name = 'troubled-job' and r.ended_at < now() - interval '62 seconds'`

for (const way of extent(['a started app'], Object.keys(ways)))
  test(`the scene cleans up, and leaves out no table with rows of the customer, in ${way}`, async () => {
    let written: string[] = []
    let oldRows: object[] = []
    const census: Trouble = {
      name: 'none',
      async begin(scene) {
        const triggers = [...ownedRows.keys()].map((table) =>
          onWrite(table, `insert into trouble.written values ('${table}')`),
        )
        const present = [...ownedRows].map(
          ([table, isOwned]) =>
            `insert into trouble.written select '${table}' from millrace.${table} r where ${isOwned};`,
        )
        const { end } = await alterSchema(
          scene,
          `create table trouble.written (name text); ${triggers.join('')} ${present.join('')}`,
        )
        return {
          async end() {
            const rows = await database.sql<{ name: string }>('select distinct name from trouble.written')
            written = rows.map(({ name }) => name)
            oldRows = await database.sql(findOldRows)
            await end()
          },
        }
      },
    }
    await expectNoHarm(census, way)
    expect(oldRows).toEqual([])
    expect(written.filter((table) => unusedTables.includes(table))).toEqual([])
  })

/** D6 doesn't cover these: see "What a refusal holds up" in the guarantees. */
const limitsOfDrains = new Set([
  'a trigger that refuses rows in backlog',
  'an open delete in events',
  'an open delete in runs',
])

const combine = (troubles: readonly Trouble[]): [Trouble, string][] =>
  troubles
    .flatMap((trouble) => Object.keys(ways).map((way): [Trouble, string] => [trouble, way]))
    .filter(([{ name }, way]) => way !== 'drains' || !limitsOfDrains.has(name))

function sample(count: number): [Trouble, string][] {
  const random = createRandom(seed)
  const others = combine(tableTroubles.filter(({ name }) => !knownTroubles.some((one) => one.name === name)))
  return Array.from({ length: count }, () => others.splice(random.whole(0, others.length - 1), 1)[0]!)
}

/** Each of the known troubles in one way, and the ways in turn. */
const known = knownTroubles.map((trouble, n) => combine([trouble]).at(n % 2 === 0 ? -1 : 0)!)

for (const [trouble, way] of extent([...known, ...sample(1)], combine([...tableTroubles, ...largeTroubles])))
  test(
    `D6: a customer with ${trouble.name} harms no other and loses nothing, in ${way}`,
    // a large trouble takes over a minute of CPU time, and each statement that waits for a lock costs real time
    { timeout: 900_000 },
    () => expectNoHarm(trouble, way),
  )
