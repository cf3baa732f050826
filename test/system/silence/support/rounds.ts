import { describe, expect, it } from 'vitest'
import { sleep } from '../../../../src/base/ports/sleep.ts'
import { signalRun } from '../../../../src/work/steps/control-runs.ts'
import { createRandom, testSeed } from '../../../support/random.ts'
import { child } from './message-scenes.ts'
import { silenceMs, startsWithinMs } from './pairs.ts'
import type { Jobs, Stage, useStage, Way } from './stage.ts'

/** A race that a run has to survive. */
interface Race {
  name: string
  run: Jobs[string]['run']
  /** Sends a run, and resolves after the last write. @param upTo returns a random number of milliseconds */
  play(stage: Stage, upTo: (ms: number) => number): Promise<unknown>
}

/** Sends a signal after some time, in a transaction that stays open for a while. */
async function signal(
  stage: Stage,
  id: number,
  name: string,
  afterMs: number,
  openMs: number,
): Promise<void> {
  const { clock } = stage.platform.time
  await sleep(clock, afterMs)
  const open = await stage.database.begin()
  expect(await signalRun(open.db, 'job', id, name, null, { tx: open.tx })).toBe('accepted')
  await sleep(clock, openMs)
  await open.end('commit')
  stage.store.deliver()
}

async function send({ store }: Stage): Promise<number> {
  return (await store.queue('job').send({ data: null })).id
}

const races: Race[] = [
  {
    name: 'two signals at once',
    run: ({ step }) => Promise.all([step.waitFor('a'), step.waitFor('b')]),
    async play(stage, upTo) {
      const id = await send(stage)
      // by then, the run is parked
      await Promise.all(['a', 'b'].map((name) => signal(stage, id, name, 1_000, upTo(100))))
    },
  },
  {
    name: 'a send followed by a signal',
    run: ({ step }) => step.waitFor('a'),
    play: async (stage, upTo) => signal(stage, await send(stage), 'a', upTo(40), upTo(100)),
  },
  {
    name: 'a fan-out to 30 children',
    run: ({ step }) =>
      Promise.all(Array.from({ length: 30 }, (_, n) => step.call(`child ${n}`, child, null))),
    play(stage, upTo) {
      // a child's acknowledgement locks its caller, and a claim may come at any moment of that
      stage.database.delays = (text) => ({
        commitMs: text.includes('ack_runs') ? upTo(40) : 0,
        lateMs: text.includes('claim_messages') ? upTo(40) : 0,
      })
      return send(stage)
    },
  },
]

/** Plays each race many times, with other timing. A round only begins after the one before, and a long silence. */
export function testRounds(start: ReturnType<typeof useStage>, way: Way, rounds: number): void {
  describe(`an otherwise silent installation with ${way}`, () => {
    it.each(races.map((race) => [race.name, race] as const))(
      `N6: no run waits over 2 s in ${rounds} rounds of %s`,
      async (name, race) => {
        const seed = testSeed()
        const random = createRandom(`${name} ${seed}`)
        const upTo = (ms: number): number => random.whole(0, ms)
        const stalled: number[] = []
        let stage: Stage | undefined
        const jobs: Jobs = {
          job: { run: race.run },
          child: { run: () => sleep(stage!.platform.time.clock, 10 * upTo(2)) },
        }
        for (let round = 0; round < rounds; round++) {
          stage ??= await start(way, jobs)
          if (await finishes(stage, race.play(stage, upTo))) await stage.platform.advance(silenceMs)
          else {
            stalled.push(round)
            stage = undefined
          }
        }
        expect(stalled, `the rounds that stalled with the seed ${seed}`).toEqual([])
      },
      120_000 + 1_000 * rounds,
    )
  })
}

async function finishes({ platform }: Stage, playing: Promise<unknown>): Promise<boolean> {
  await platform.time.finish(playing)
  await platform.advance(startsWithinMs)
  const [row] = await platform.sql<{ isDone: boolean }>(`select not exists (select from millrace.messages)
    and not exists (select from millrace.dead_letters) as "isDone"`)
  return row!.isDone
}
