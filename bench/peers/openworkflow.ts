import { OpenWorkflow } from 'openworkflow'
import { BackendPostgres } from 'openworkflow/postgres'
import { stepConcurrency, type StepEngine } from '../harness/step-engine.ts'

export async function openOpenWorkflow(url: string): Promise<StepEngine> {
  const backend = await BackendPostgres.connect(url)
  const client = new OpenWorkflow({ backend })
  const workflow = client.defineWorkflow<number, void>({ name: 'bench' }, async ({ input, step }) => {
    for (let n = 0; n < input; n++) await step.run({ name: `step ${n}` }, () => n)
    engine.onEnd()
  })
  // its own loop pauses for 50 ms or more whenever it finds nothing, so it is told when there is a run
  const worker = client.newWorker({ concurrency: stepConcurrency })
  let waiting = 0
  async function claim(): Promise<void> {
    while (waiting > 0) {
      await new Promise(setImmediate)
      const claimed = await worker.tick()
      waiting -= claimed
    }
  }
  let claiming = Promise.resolve()
  const engine: StepEngine = {
    name: 'OpenWorkflow',
    settings: `a worker with concurrency ${stepConcurrency}; tick after each send instead of polling`,
    async send(steps) {
      await workflow.run(steps)
      waiting++
      claiming = claiming.then(claim)
    },
    onEnd() {},
    close: () => claiming.then(() => worker.stop()).then(() => backend.stop()),
  }
  return engine
}
