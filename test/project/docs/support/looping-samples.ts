// The samples that loop or run in the background, and how each one is held to two processes, a kill and a restart.
import { blocksOf, pagesWithCode, type CodeBlock } from './code-blocks.ts'

/** A sample: its page below `docs/`, and a text that only this block of the page has. */
export type Sample = readonly [page: string, text: string]

const scriptLoops =
  /\b(?:for|while) (?:await )?\(|\bsetInterval\(|\.(?:work|start|lock|subscribe|follow)\(|\bstartWithServer\(\w+, /
const shellLoops = /\bmillrace backfill\b|(?:^|; )do\b|[^&]&$/m

/** Every block of the manual and the README that loops or keeps running. */
export function loopingBlocks(): CodeBlock[] {
  return pagesWithCode()
    .filter((page) => !page.startsWith('docs/contributing/'))
    .flatMap(blocksOf)
    .filter(({ language, code }) =>
      language === 'sh'
        ? shellLoops.test(code)
        : /^(?:[jt]sx?|javascript|typescript)$/.test(language) && scriptLoops.test(code),
    )
}

/** Those that keep running. `services.release.test.ts` has a scene for each. */
export const services = {
  queueWorker: ['advanced/queues.md', 'emails.work('],
  httpWorker: ['advanced/queues.md', 'createClient('],
  consumer: ['advanced/library.md', 'billing.subscribe('],
  follower: ['events/live-updates.md', 'orders.follow('],
  firstWorker: ['start/first-job.md', 'app.start('],
  nodeWorker: ['deploy/node.md', '// src/worker.ts'],
  poolWorker: ['deploy/kubernetes.md', 'app.start({ jobs })'],
  bus: ['advanced/node-ts-bus.md', '// service.ts'],
  exactlyOnceBus: ['advanced/node-ts-bus.md', '// exactly-once.ts'],
} as const satisfies Record<string, Sample>

/** Those that end. `scripts.slow.test.ts` has a scene for each. */
export const scripts = {
  backfill: ['events/table-changes.md', 'millrace backfill'],
  withdraw: ['events/table-changes.md', 'stream.erase('],
  lock: ['advanced/library.md', '.lock('],
  moveSchedules: ['jobs/rename.md', 'sync.unschedule('],
  clearQueue: ['choosing/migrate-jobs.md', 'function clear('],
} as const satisfies Record<string, Sample>

/** The others, by the reason why they have no scene. */
export const withoutScene: Record<string, Sample[]> = {
  'it saves no position, and skips what was handled; `customer-recipes.ci.test.ts` runs it': [
    ['reference/recovery.md', 'handledIds'],
  ],
  'the loop is inside a job, whose run has one worker at a time and continues at its last step': [
    ['choosing/migrate-inngest.md', 'for (const page of'],
    ['jobs/concurrency.md', 'for (const paragraph of'],
    ['jobs/progress.md', 'files.entries()'],
    ['jobs/progress.md', 'reply.fullStream'],
    ['jobs/steps.md', 'for (const wait of'],
    ['jobs/steps.md', 'for (const user of'],
  ],
  'the loop is inside a batch of a consumer, which test/system/chaos runs with two workers and kills': [
    ['events/consumers.md', 'defineApp()'],
    ['start/hono-drizzle-neon.md', 'app.consumer('],
  ],
  'the loop is inside a transaction of its caller': [
    ['choosing/migrate-webhooks.md', 'function sendAsJobs('],
  ],
  'each of its calls can be repeated, and test/webhooks/import runs it twice': [
    ['choosing/migrate-svix.md', 'function switchOver('],
  ],
  'each of its calls can be repeated, and `customer-recipes.ci.test.ts` runs it twice': [
    ['events/schemas.md', 'const today'],
    ['reference/recovery.md', "problem: 'any'"],
  ],
  'each of its calls sets the same types again': [['reference/portal.md', 'for (const { id } of webhooks)']],
  'each of its calls has an idempotency key': [['events/providers.md', 'isSignedBySendGrid(']],
  'the loop only reads and prints': [
    ['jobs/progress.md', 'answer.output('],
    ['reference/jobs.md', 'summary.output('],
    ['reference/streams.md', 'orders.subscribe('],
  ],
  'it opens a subscription, and has no loop': [['reference/consumers.md', 'billing.subscribe(']],
  'it only prints, and `service.slow.test.ts` runs it': [['deploy/service.md', 'receiver.js']],
  'the scene `backfill` runs the same command': [['reference/cli.md', 'millrace backfill']],
  'it leaves the loop in its first round': [['advanced/library.md', 'of doors']],
  'it is the call of `poolWorker`, with other jobs': [
    ['deploy/node.md', 'on the large machines'],
    ['deploy/kubernetes.md', 'app.start({ jobs: [] })'],
    ['deploy/nestjs.md', 'app.start('],
    ['deploy/nestjs.md', 'startWithServer(app'],
  ],
}
