// The types that the reference describes. pages.ts gives each of their calls a place.
import type * as app from '../../src/app/entries/public.ts'
import type { AppConsumer } from '../../src/app/streams/stream-types.ts'
import type { Run } from '../../src/base/api/run.ts'
import type { WebhookStatus } from '../../src/base/api/webhook.ts'
import type { EventMap, ReadEventOf } from '../../src/events/streams/stream-handle.ts'
import type { Subscription } from '../../src/events/streams/subscribe.ts'
import type { Millrace } from '../../src/millrace.ts'
import type { Webhooks } from '../../src/webhooks/registry/webhooks-handle.ts'
import type * as receive from '../../src/webhooks/signing/receive.ts'
import type { StepContext } from '../../src/work/steps/step.ts'

/** By the name before the dot. What is left out here is in docs/reference/app.md or docs/advanced. */
export interface Handles {
  app: Omit<app.App, 'fetch' | 'start' | 'close'>
  store: Pick<Millrace, 'streams' | 'transaction' | 'batch'>
  stream: app.AppStream
  eventTypes: Millrace['eventTypes']
  webhooks: Webhooks
  tenants: Millrace['tenants']
  job: app.Job
  step: app.Step
  consumer: app.Consumer
  reader: AppConsumer<EventMap>
  subscription: Omit<Subscription, keyof AsyncIterableIterator<unknown>>
}

export type Functions = Omit<
  typeof app & typeof receive,
  'seconds' | 'minutes' | 'hours' | 'days' | 'startWithServer' | 'createQueueHandler'
>

/** Objects with a table of their own, by its heading. Each comment introduces the table. */
export interface Shapes {
  /** `read`, `subscribe` and `search` return these fields. Jobs and consumers also get `stream`, but neither `dataText` nor `publishedUs`. */
  'Fields of an event': ReadEventOf<EventMap>
  /** A webhook that a call returns has these fields beside its [settings](#webhookscreate). */
  'Status of a webhook': WebhookStatus
  /** A format is called with one object before each attempt. */
  'What a format gets': app.FormatInput
  /** A format returns the request to send, or `false` to skip the event. */
  'What a format returns': app.FormatResult
  /** The handler is called with one object. */
  'What a job gets': app.JobRun
  /** `job.get` and `job.list` return these fields. */
  'Fields of a run': Run
  /** The function of `step.run` gets this object. Those of `step.transaction` and `step.batch` get it after `tx`. */
  'What a step gets': StepContext
  /** The handler is called with one object for each batch. */
  'What a consumer gets': app.ConsumerBatch
}
