import { expect, vi } from 'vitest'
import type { RunState } from '../../../../src/base/api/run.ts'
import { defineApp } from '../../../../src/app/entries/node-app.ts'
import type { Runs } from '../../../../src/app/jobs/job-types.ts'
import { createJob } from '../../../../src/app/jobs/job-handle.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { createDeployment } from '../../../../src/work/jobs/deployment.ts'
import { startDelivery } from '../../../../src/runtime/node/start-delivery.ts'
import { startJobs } from '../../../../src/runtime/node/start-jobs.ts'
import { silentLog } from '../../../../src/base/ports/system-ports.ts'
import type { NewMessage } from '../../../../src/work/queues/message.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import type { RunContext } from '../../../../src/work/steps/job-code.ts'
import { createRunHandler } from '../../../../src/work/steps/run-handler.ts'
import { callable } from '../../../../src/work/steps/step.ts'
import { sealer, withKey } from '../../../support/encryption.ts'

type RunOptions = Omit<NewMessage, 'dataText'> & { tenant?: string }

/** A worker whose job `order` quotes, calls the job `invoice`, waits for an `approval`, and ships. */
export interface OrderJobs {
  order: Runs
  /** The runs whose last step fails. */
  broken: Set<number>
  /** Starts a run, and returns its id when it waits for the approval. */
  waiting(options?: RunOptions): Promise<number>
  /** The same, but the run is approved and then fails. */
  failed(options?: RunOptions): Promise<number>
  reaches(id: number, state: RunState): Promise<void>
  close(): Promise<void>
}

async function runOrder({ message, step, progress }: RunContext, broken: Set<number>): Promise<unknown> {
  await step.run('quote', () => ({ terms: 'Small print. '.repeat(50) }))
  await step.call('bill', { name: 'invoice', [callable]: { message: () => ({ dataText: 'null' }) } }, null)
  progress('billed')
  const approval = await step.waitFor('approval', { timeoutMs: 86_400_000 })
  await step.run('ship', () =>
    broken.has(message.id) ? Promise.reject(new Error('the carrier is down')) : null,
  )
  return approval?.value
}

export async function startOrderJobs(databaseUrl: string, rootKey: string): Promise<OrderJobs> {
  const app = defineApp({ log: silentLog })
  const env = {
    DATABASE_URL: databaseUrl,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  runtimeOf(app).setHost(() => ({ env }))
  const broken = new Set<number>()
  const { store, ports, settings } = runtimeOf(app).open()
  const { db, transaction, batch } = store
  const delivery = startDelivery({ db, ports, settings, sealer })
  const code = { invoice: () => ({ number: 'INV-1' }), order: (run: RunContext) => runOrder(run, broken) }
  const jobs = Object.entries(code).map(([name, run]) => ({
    name,
    handler: createRunHandler({ name, ports, transaction, batch, run }),
  }))
  const deployment = await createDeployment({ jobs, streams: [], ports, env })
  const running = await startJobs({ db, notifier: delivery.notifier, ports, deployment })
  const order = createJob(runtimeOf(app), { declaration: { name: 'order' } } as never)
  const reaches: OrderJobs['reaches'] = (id, state) =>
    vi.waitFor(async () => expect(await order.get(id)).toMatchObject({ state, progress: 'billed' }), {
      timeout: 60_000,
      interval: 20,
    })
  const waiting: OrderJobs['waiting'] = async ({ tenant, ...options } = {}) => {
    const headers = tenant === undefined ? undefined : { [tenantHeader]: tenant }
    const { id } = await store
      .queue('order')
      .send({ data: { total: 42 }, maxAttempts: 2, backoff: { baseMs: 1 }, headers, ...options })
    await reaches(id, 'waiting')
    return id
  }
  const failed: OrderJobs['failed'] = async (options) => {
    const id = await waiting(options)
    broken.add(id)
    await order.signal(id, 'approval', true)
    await reaches(id, 'failed')
    return id
  }
  return {
    order,
    broken,
    waiting,
    failed,
    reaches,
    close: () =>
      running
        .stop()
        .then(() => delivery.stop({ withinMs: 1_000 }))
        .then(() => app.close()),
  }
}
