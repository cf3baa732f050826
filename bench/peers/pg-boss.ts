import { PgBoss, type Job } from 'pg-boss'
import { createTally, type Handle, type QueuePeer, type Stop, type Worked } from '../harness/queue-peer.ts'

const queue = 'bench'
const workers = 10
const batchSize = 100

export async function openPgBoss(url: string): Promise<QueuePeer> {
  // no cron, no monitoring: they have nothing to do here
  const boss = new PgBoss({ connectionString: url, max: 20, schedule: false, supervise: false })
  boss.on('error', (error) => console.error('pg-boss:', error.message))
  await boss.start()
  await boss.createQueue(queue)
  return {
    name: 'pg-boss',
    settings: {
      batched: `work with localConcurrency ${workers}, batchSize ${batchSize}, burstWhenBatchFull`,
      inOrder: 'key_strict_fifo with one singletonKey; a loop of fetch and complete',
      single: `${workers} loops of fetch and complete`,
    },
    sendMany: async (many) =>
      void (await boss.insert(
        queue,
        many.map((data) => ({ data })),
      )),
    start: (handle) => start(boss, handle),
    async workInOrder(many) {
      await boss.createQueue('ordered', { policy: 'key_strict_fifo' })
      await boss.insert(
        'ordered',
        many.map((data) => ({ data, singletonKey: 'one' })),
      )
      return workSingle(boss, many.length, 'ordered', 1)
    },
    workSingle: (count) => workSingle(boss, count),
    close: () => boss.stop({ graceful: false }),
  }
}

async function start(boss: PgBoss, handle: Handle): Promise<Stop> {
  const options = {
    batchSize,
    localConcurrency: workers,
    burstWhenBatchFull: true,
    pollingIntervalSeconds: 0.5,
  }
  await boss.work(queue, options, async (jobs: Job<{ n: number }>[]) =>
    jobs.forEach(({ data }) => handle(data)),
  )
  return () => boss.offWork(queue)
}

async function workSingle(boss: PgBoss, count: number, name = queue, loops = workers): Promise<Worked> {
  const tally = createTally(count)
  const loop = async (): Promise<void> => {
    for (;;) {
      const [job] = await boss.fetch(name)
      if (job === undefined) return
      await boss.complete(name, job.id)
      tally.add()
    }
  }
  await Promise.all(Array.from({ length: loops }, loop))
  return tally.all
}
