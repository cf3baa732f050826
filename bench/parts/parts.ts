import type { Part } from '../harness/case.ts'
import { buffers } from './buffers.ts'
import { bursts } from './bursts.ts'
import { consumersPart } from './consumers.ts'
import { costs } from './costs.ts'
import { customers } from './customers.ts'
import { delays } from './delays.ts'
import { delivery } from './delivery.ts'
import { farSteps } from './far-steps.ts'
import { firstStart } from './first-start.ts'
import { installedJobs } from './installed-jobs.ts'
import { installedTransactions } from './installed-transactions.ts'
import { installedWebhooks } from './installed-webhooks.ts'
import { installedWeight } from './installed-weight.ts'
import { internetPart } from './internet.ts'
import { queues } from './queues.ts'
import { reading } from './reading.ts'
import { receipts } from './receipts.ts'
import { schemas } from './schemas.ts'
import { sqlPublish } from './sql-publish.ts'
import { tables } from './tables.ts'

/** All parts, in the order in which they run: those that the manual quotes come first. */
export const parts: readonly Part[] = [
  installedWebhooks,
  internetPart,
  delivery,
  customers,
  delays,
  installedJobs,
  installedTransactions,
  installedWeight,
  tables,
  farSteps,
  costs,
  receipts,
  buffers,
  consumersPart,
  queues,
  bursts,
  reading,
  sqlPublish,
  schemas,
  firstStart,
]
