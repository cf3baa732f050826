// P106: a short run, with the database 20 ms away.
//
// Steps only return a number. The other tools are set up so that they never wait for a poll. Each tool first makes 1,500 steps
// that aren't timed. The clock runs from the call that sends a run until its last step is saved, and one run follows the other.
import { AsyncResource } from 'node:async_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { hostJob } from '../../test/work/steps/support/host-job.ts'
import type { Contestant, Part, Sample } from '../harness/case.ts'
import { addDistance, type Distance } from '../harness/distance.ts'
import type { Base } from '../harness/lab.ts'
import { stepPeers } from '../harness/peers.ts'
import { stepConcurrency, type StepEngine } from '../harness/step-engine.ts'

const stepsEach = 3

export const farSteps: Part = {
  async open(lab, { quick }) {
    const sides: { base: Base; engine: StepEngine; distance: Distance }[] = []
    for (const open of [openMillrace, ...stepPeers]) {
      const base = await lab.openBase(`far_steps_${sides.length}`)
      const url = new URL(base.url)
      const distance = await addDistance(Number(url.port), 20)
      url.port = String(distance.port)
      sides.push({ base, distance, engine: await open(url.href) })
      if (!quick) await work(sides.at(-1)!.engine, 500)
    }
    const contestants = sides.map((side): Contestant => ({
      name: side.engine.name,
      settings: side.engine.settings,
      measure: () => work(side.engine, 1),
    }))
    return {
      cases: [
        {
          id: 'steps-far',
          title: 'a run of three steps, 20 ms away',
          units: { time: 'ms' },
          contestants,
        },
      ],
      async close() {
        for (const { base, engine, distance } of sides)
          await engine.close().then(distance.close).then(base.close)
      },
    }
  },
}

async function openMillrace(databaseUrl: string): Promise<StepEngine> {
  const { store, start } = hostJob(databaseUrl, {
    ...{ name: 'bench', localConcurrency: stepConcurrency },
    async run({ message, step }) {
      for (let n = 0; n < Number(message.dataText); n++) await step.run(`step ${n}`, () => n)
      engine.onEnd()
    },
  })
  const engine: StepEngine = {
    name: 'Millrace',
    settings: `a job with localConcurrency ${stepConcurrency}`,
    send: (count) => store.queue('bench').send({ data: count }),
    onEnd() {},
    close: await start(),
  }
  return engine
}

/** Sends a new run whenever one ends. The time includes sending. */
async function work(engine: StepEngine, runs: number): Promise<Sample> {
  const startedAt = performance.now()
  await new Promise<void>((resolve, reject) => {
    let [sent, ended] = [0, 0]
    const send = (): void => void (sent++ < runs && engine.send(stepsEach).catch(reject))
    // outside of the run's own context, in which a send would start a child
    engine.onEnd = AsyncResource.bind(() => (++ended === runs ? resolve() : send()))
    for (let n = 0; n < stepConcurrency; n++) send()
  })
  const time = performance.now() - startedAt
  // the last results are still being saved
  await delay(100)
  return { time }
}
