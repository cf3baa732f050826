import { Queue, Worker } from 'bullmq'
import { workUntil, type Handle, type QueuePeer, type Stop } from '../harness/queue-peer.ts'
import { redisDurability } from '../harness/redis.ts'

const queue = 'bench'
const workers = 10

/** @param url of a Redis, `redis://…` */
export async function openBullMq(url: string): Promise<QueuePeer> {
  const connection = { url, maxRetriesPerRequest: null }
  const jobs = new Queue(queue, { connection, defaultJobOptions: { removeOnComplete: true } })
  const start = async (concurrency: number, handle: Handle): Promise<Stop> => {
    const worker = new Worker(queue, async (job) => handle(job.data), { connection, concurrency })
    return () => worker.close()
  }
  const sendMany: QueuePeer['sendMany'] = async (many) =>
    void (await jobs.addBulk(many.map((data) => ({ name: queue, data }))))
  const single = `a worker of concurrency ${workers}; ${redisDurability}`
  return {
    name: 'bullmq',
    settings: {
      batched: `a worker of concurrency 100, which it recommends for short jobs; ${redisDurability}`,
      single,
      inOrder: `a worker of concurrency 1, because groups need BullMQ Pro; ${redisDurability}`,
    },
    sendMany,
    start: (handle) => start(100, handle),
    workInOrder: (many) => sendMany(many).then(() => workUntil(many.length, (handle) => start(1, handle))),
    workSingle: (count) => workUntil(count, (handle) => start(workers, handle)),
    close: () => jobs.close(),
  }
}
