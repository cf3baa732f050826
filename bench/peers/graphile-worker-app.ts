import { Logger, makeWorkerUtils, run, type WorkerUtils } from 'graphile-worker'
import { handlers, type Order, type Tool, type ToolSettings } from '../apps/tool.ts'
import { postSigned } from './post-signed.ts'

// as https://worker.graphile.org/docs/performance sets it
const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
// by default, it prints a line for each job
export const logger = new Logger(() => () => {})

export function presetOf(connectionString?: string, variant?: string): GraphileConfig.Preset {
  return { worker: { connectionString, concurrentJobs: handlers, ...(variant === 'batching' && batching) } }
}

/** Its worker listens, so it takes the direct address. The variant `batching` claims and completes in batches. */
export async function open({ handle, variant, webhookUrl }: ToolSettings): Promise<Tool> {
  const { DATABASE_URL: pooled, DATABASE_URL_UNPOOLED: direct = pooled } = process.env
  let utils: Promise<WorkerUtils> | undefined
  const sender = (): Promise<WorkerUtils> =>
    (utils ??= makeWorkerUtils({ connectionString: pooled, noPreparedStatements: pooled !== direct, logger }))
  return {
    async start() {
      await run({
        logger,
        preset: presetOf(direct, variant),
        taskList: {
          receipt: async (order) => handle(order as Order),
          webhook: (order) => postSigned(webhookUrl!, order),
        },
      })
    },
    send: async (order, tx) =>
      tx?.query(`select graphile_worker.add_job('receipt', $1)`, [order]) ??
      (await sender()).addJob('receipt', order),
    publish: (order, tx) =>
      tx.query(`select graphile_worker.add_job('webhook', $1), graphile_worker.add_job('receipt', $1)`, [
        order,
      ]),
  }
}
