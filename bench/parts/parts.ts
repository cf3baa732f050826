import type { Part } from '../harness/case.ts'
import { badDay } from './bad-day.ts'
import { buffers } from './buffers.ts'
import { bursts } from './bursts.ts'
import { commits } from './commits.ts'
import { consumersPart } from './consumers.ts'
import { costs } from './costs.ts'
import { customers } from './customers.ts'
import { delays } from './delays.ts'
import { delivery } from './delivery.ts'
import { drainInstructions } from './drain-instructions.ts'
import { fanOutPart } from './fan-out.ts'
import { firstStart } from './first-start.ts'
import { formatsPart } from './formats.ts'
import { growth } from './growth.ts'
import { installedJobs } from './installed-jobs.ts'
import { installedTransactions } from './installed-transactions.ts'
import { installedWebhooks } from './installed-webhooks.ts'
import { installedWeight } from './installed-weight.ts'
import { internetPart } from './internet.ts'
import { latency } from './latency.ts'
import { loneEvent } from './lone-event.ts'
import { memory } from './memory.ts'
import { oldSnapshot } from './old-snapshot.ts'
import { publish } from './publish.ts'
import { queues } from './queues.ts'
import { reading } from './reading.ts'
import { receipts } from './receipts.ts'
import { retention } from './retention.ts'
import { schemas } from './schemas.ts'
import { serverless } from './serverless.ts'
import { sqlPublish } from './sql-publish.ts'
import { farSteps, steps } from './steps.ts'
import { workerCosts } from './worker-costs.ts'
import { workerProcesses } from './worker-processes.ts'
import { tables } from './tables.ts'

/** All parts, in the order in which they run. */
export const parts: readonly Part[] = [
  installedJobs,
  installedTransactions,
  commits,
  installedWebhooks,
  loneEvent,
  installedWeight,
  firstStart,
  publish,
  schemas,
  sqlPublish,
  reading,
  tables,
  retention,
  consumersPart,
  internetPart,
  formatsPart,
  delivery,
  latency,
  fanOutPart,
  customers,
  buffers,
  receipts,
  oldSnapshot,
  badDay,
  delays,
  queues,
  bursts,
  workerProcesses,
  serverless,
  drainInstructions,
  workerCosts,
  steps,
  farSteps,
  costs,
  memory,
  growth,
]
