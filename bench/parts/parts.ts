import type { Part } from '../harness/case.ts'

/** How to load each part, in the order in which they run: those that the manual quotes come first. */
export const parts: Record<string, () => Promise<Part>> = {
  'installed-webhooks': async () => (await import('./installed-webhooks.ts')).installedWebhooks,
  internet: async () => (await import('./internet.ts')).internetPart,
  delivery: async () => (await import('./delivery.ts')).delivery,
  customers: async () => (await import('./customers.ts')).customers,
  delays: async () => (await import('./delays.ts')).delays,
  'installed-jobs': async () => (await import('./installed-jobs.ts')).installedJobs,
  'installed-transactions': async () => (await import('./installed-transactions.ts')).installedTransactions,
  'installed-weight': async () => (await import('./installed-weight.ts')).installedWeight,
  tables: async () => (await import('./tables.ts')).tables,
  'far-steps': async () => (await import('./far-steps.ts')).farSteps,
  costs: async () => (await import('./costs.ts')).costs,
  receipts: async () => (await import('./receipts.ts')).receipts,
  buffers: async () => (await import('./buffers.ts')).buffers,
  consumers: async () => (await import('./consumers.ts')).consumersPart,
  queues: async () => (await import('./queues.ts')).queues,
  bursts: async () => (await import('./bursts.ts')).bursts,
  reading: async () => (await import('./reading.ts')).reading,
  'sql-publish': async () => (await import('./sql-publish.ts')).sqlPublish,
  schemas: async () => (await import('./schemas.ts')).schemas,
  'first-start': async () => (await import('./first-start.ts')).firstStart,
}
