// The pages of the reference, and the order of their calls.

export interface Page {
  file: string
  title: string
  intro: string
  /** Code that readers don't see. With it, the page's examples compile as one program. */
  program: string[]
  /** An entry is a call or a shape of subjects.ts. */
  sections: { title: string; intro?: string; entries: string[] }[]
}

/** Types that are shown by their name instead of their fields, and where they are explained. */
export const namedTypes: Record<string, string> = {
  Callable: 'jobs.md#appjob',
  EventFilter: 'http.md#filters',
  EventSelection: 'streams.md#streamon',
  Format: 'webhooks.md#formats-in-code',
  JobLog: '../jobs/troubleshooting.md#log-from-a-job',
  SharedLimit: 'jobs.md#applimit',
  StandardSchema: 'app.md#schemas',
  Step: 'jobs.md#steps',
  Transaction: 'app.md#the-tx-option',
}

/** Keeps related options together in the longest tables. Required options come first, and unlisted ones last. */
export const optionOrder: Record<string, string[]> = {
  'webhooks.create':
    `tenant types filter from paused ordering rateLimit timeoutMs maxAttempts scheduleMs jitterPercent
    giveUpOn disableAfterMs format headers eventHeaders secret signature headerPrefix secretHeaders auth`.split(
      /\s+/,
    ),
  'app.job':
    `input output progress signals on runOptions cancelOn cancelKey cron timeZone catchUp overlap maxAttempts
    backoff timeoutMs leaseMs atMostOnce concurrency rateLimit keyConcurrency keyRateLimit keyOrder limit
    localConcurrency priority startWithinMs finishWithinMs`.split(/\s+/),
}

const of = (handle: string, names: string): string[] => names.split(' ').map((name) => `${handle}.${name}`)

const app = ["import { defineApp } from 'millrace/app'", 'const app = defineApp()']
const zod = "import { z } from 'zod'"
const sales = [
  "import { integer, pgTable, text } from 'drizzle-orm/pg-core'",
  "const sales = pgTable('sales', { id: text(), total: integer() })",
  'declare const order: { id: string; total: number }',
]

const streams: Page = {
  file: 'streams.md',
  title: 'Streams reference',
  intro: 'The calls and options of streams. For an introduction, see [Publish events](../events/publish.md).',
  program: [...app, zod, ...sales, "import { days } from 'millrace/app'", 'declare const webhookId: string'],
  sections: [
    {
      title: 'Declare a stream',
      intro:
        "A stream gets its events from your code, from [a provider's webhooks](../events/providers.md), or from [a table's changes](../events/table-changes.md).",
      entries: of('app', 'stream source table'),
    },
    {
      title: 'Publish',
      entries: [...of('stream', 'publish publishMany'), ...of('store', 'transaction batch')],
    },
    {
      title: 'Read',
      intro: 'These calls save no position. To keep one, use a [consumer](consumers.md).',
      entries: [...of('stream', 'on read subscribe search token'), 'Fields of an event'],
    },
    {
      title: 'Inspect and configure',
      entries: ['store.streams', ...of('stream', 'info configure preview openToAgents')],
    },
    {
      title: 'Delete events',
      intro: 'To delete old events automatically, set a [retention](../operate/retention.md#streams).',
      entries: of('stream', 'trim erase'),
    },
    {
      title: 'Event types',
      intro:
        '`app.stream` stores its `events` in the [catalogue](../events/schemas.md). These calls read the catalogue, and change it for streams that no app declares.',
      entries: of('eventTypes', 'list set check remove'),
    },
  ],
}

const webhooks: Page = {
  file: 'webhooks.md',
  title: 'Webhooks reference',
  intro:
    "The calls and options of `app.store.webhooks`, and of the portal, tenants and receivers. For an introduction, see [Register an endpoint](../webhooks/index.md). A call that takes a webhook's `id` throws `NOT_FOUND` if there is no such webhook.",
  program: [
    ...app,
    "import { hours } from 'millrace/app'",
    "import { answerChallenge, parseWebhook, textSecret, verifyWebhook } from 'millrace/webhooks'",
    'declare const offset: number, request: Request, headers: Headers, body: string',
  ],
  sections: [
    {
      title: 'Create a webhook',
      intro:
        'A webhook has the same fields in your app, over HTTP and on the command line. Other pages explain [retries and order](../webhooks/retries.md), [formats](../webhooks/formats.md), [signatures](../reference/signatures.md) and [credentials](../webhooks/authentication.md).',
      entries: of('webhooks', 'create import'),
    },
    { title: 'List webhooks', entries: [...of('webhooks', 'list get'), 'Status of a webhook'] },
    { title: 'Change or rate limit a webhook', entries: of('webhooks', 'update rotateSecret') },
    { title: 'Pause or delete a webhook', entries: of('webhooks', 'pause resume delete') },
    {
      title: 'Test an endpoint',
      intro: 'To see a request without sending it, use [`stream.preview`](streams.md#streampreview).',
      entries: of('webhooks', 'test challenge'),
    },
    {
      title: 'Replay or skip events',
      intro:
        'An event that has used up its [retries](../webhooks/retries.md) is a dead letter. After an outage, use `recover`. Replay one event with `retry`, the dead letters with `redrive`, or everything since a time with `seek`.',
      entries: of('webhooks', 'recover retry retryAll redrive seek stopResend giveUp'),
    },
    {
      title: 'The delivery log',
      entries: of('webhooks', 'failure deliveries delivery eventDeliveries attempts history'),
    },
    {
      title: 'Customers',
      intro:
        "A tenant is one of your customers, named by your own id. You don't have to create it first. Customers manage their webhooks in the [portal](../webhooks/portal.md).",
      entries: ['app.portalLink', ...of('tenants', 'list get put suspend resume revokeLinks erase')],
    },
    {
      title: 'Formats in code',
      intro:
        'A [format](../webhooks/formats.md) is a function that builds the request for an event. Declare it in the `formats` of [`app.stream`](streams.md#appstream).',
      entries: ['What a format gets', 'What a format returns'],
    },
    {
      title: 'Verify a request',
      intro:
        'A [receiver](../webhooks/verify.md) imports these functions from `millrace/webhooks`. They need no database.',
      entries: ['verifyWebhook', 'parseWebhook', 'answerChallenge', 'textSecret'],
    },
  ],
}

const jobs: Page = {
  file: 'jobs.md',
  title: 'Jobs reference',
  intro:
    "The calls and options of jobs and their steps. For an introduction, see [Jobs](../jobs/index.md). The argument `run` is a run's id, or `{ dedupeKey }`.",
  program: [
    ...app,
    zod,
    ...sales,
    "import { applyOutput, days, giveUp, minutes, retryAfter, snooze } from 'millrace/app'",
    "import type { OutputChunk, Step } from 'millrace/app'",
    'declare const step: Step, response: Response, user: { email: string }, users: (typeof user)[]',
    'declare function sendEmail(to: string, options?: object): Promise<string>',
    'declare function summarize(): Promise<string>',
  ],
  sections: [
    {
      title: 'Declare a job',
      intro:
        'The guides explain [events](../jobs/events.md), [schedules](../jobs/schedules.md), [retries](../jobs/retries.md), [limits](../jobs/concurrency.md), [deadlines](../jobs/cancel.md) and [renaming](../jobs/rename.md). [Declare each name once](app.md#declare-each-name-once).',
      entries: ['app.job', 'What a job gets', 'app.limit'],
    },
    {
      title: 'Start runs',
      intro: 'See also [deduplication](../jobs/deduplication.md).',
      entries: of('job', 'send sendMany schedule unschedule'),
    },
    {
      title: 'Read runs',
      intro:
        'A dedupe key also finds the run of [an event that has just committed](app.md#calls-right-after-an-event).',
      entries: [...of('job', 'get result list'), 'Fields of a run'],
    },
    {
      title: 'Follow a run',
      intro: 'A handler reports [progress and output](../jobs/progress.md) with `progress` and `emit`.',
      entries: [...of('job', 'token output readOutput'), 'applyOutput'],
    },
    { title: 'Control runs', entries: of('job', 'signal cancel cancelAll retry') },
    {
      title: 'Steps',
      intro:
        'Whenever a run continues, its handler starts from the top, and each finished [step](../jobs/steps.md) returns its saved result. A step that has failed its last attempt throws `STEP_FAILED`. See also the [rules for steps](steps.md).',
      entries: [
        ...of('step', 'run transaction batch'),
        'What a step gets',
        ...of('step', 'sleep sleepUntil waitFor call callMany'),
      ],
    },
    {
      title: 'Control retries',
      intro:
        'Import these functions from `millrace/app`. Each returns an error for you to throw, which changes the usual [retries](../jobs/retries.md).',
      entries: ['giveUp', 'retryAfter', 'snooze'],
    },
  ],
}

const consumers: Page = {
  file: 'consumers.md',
  title: 'Consumers reference',
  intro:
    'The calls and options of consumers. See also the [introduction](../events/consumers.md) and the [special cases](app.md#special-cases-of-consumers).',
  program: [...app, ...sales, "const orders = app.stream<{ 'order.placed': typeof order }>('orders')"],
  sections: [
    { title: 'Declare a consumer', entries: ['app.consumer', 'What a consumer gets'] },
    { title: 'Control a consumer', entries: of('consumer', 'reached rebuild retry offset') },
    {
      title: 'Read in your own loop',
      intro:
        'A reader only stores an offset under a name. You write [the loop](../advanced/library.md#your-own-consumer-loop) that reads and saves.',
      entries: [
        'stream.consumer',
        ...of('reader', 'read save offset seek delete subscribe'),
        ...of('subscription', 'tryNext save close'),
      ],
    },
  ],
}

export const pages: Page[] = [streams, webhooks, jobs, consumers]
