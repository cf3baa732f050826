import { Logger, makeWorkerUtils, run, runMigrations } from 'graphile-worker'
import { workUntil, type Handle, type QueuePeer, type Stop, type Worked } from '../harness/queue-peer.ts'

const task = 'bench'
const workers = 10
// as https://worker.graphile.org/docs/performance sets it
const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
// it looks for the next job before the last one has unlocked the queue, and then waits for the next poll
const inOrder = { concurrentJobs: 1, pollInterval: 1 }
const quiet = new Logger(() => () => {})

export async function openGraphileWorker(url: string): Promise<QueuePeer> {
  const shared = { connectionString: url, logger: quiet, maxPoolSize: 20 }
  await runMigrations(shared)
  const utils = await makeWorkerUtils(shared)
  const start = async (handle: Handle, more: object = {}): Promise<Stop> => {
    const runner = await run({
      ...shared,
      preset: {
        worker: {
          connectionString: url,
          concurrentJobs: workers,
          ...more,
        },
      },
      noHandleSignals: true,
      taskList: { [task]: async (data) => handle(data as { n: number }) },
    })
    return () => runner.stop()
  }
  const workSingle = (count: number): Promise<Worked> => workUntil(count, (handle) => start(handle))
  return {
    name: 'graphile-worker',
    settings: {
      batched: `concurrentJobs ${workers}, localQueue.size 500, completeJobBatchDelay 0, failJobBatchDelay 0`,
      inOrder: 'one queueName; concurrentJobs 1, pollInterval 1',
      single: `concurrentJobs ${workers}, no local queue, no batches`,
    },
    sendMany: async (many) =>
      void (await utils.addJobs(many.map((payload) => ({ identifier: task, payload })))),
    start: (handle) => start(handle, batching),
    async workInOrder(many) {
      await utils.addJobs(many.map((payload) => ({ identifier: task, payload, queueName: 'one' })))
      return workUntil(many.length, (handle) => start(handle, inOrder))
    },
    workSingle,
    close: async () => void (await utils.release()),
  }
}
