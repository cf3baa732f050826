// The objects whose calls refuse unknown options. The functions of the package's entries are found without a list.
import type * as app from '../../src/app/entries/public.ts'
import type { TestApp } from '../../src/app/testing/test-app.ts'
import type { FailureGroup } from '../../src/base/api/job-failures.ts'
import type { Client } from '../../src/client/client.ts'
import type { ClaimedMessage, DeadLetter, WaitingMessage } from '../../src/client/queues.ts'
import type { EventMap, ReadEventOf } from '../../src/events/streams/stream-handle.ts'
import type { Millrace } from '../../src/millrace.ts'
import type { databaseOf } from '../../src/runtime/edge/open-database.ts'
import type { VerifyWebhookInput } from '../../src/webhooks/signing/verify.ts'
import type { LockHandle } from '../../src/work/locks/lock-handle.ts'

export interface Handles {
  store: Omit<Millrace, 'db' | 'notifier'>
  app: Omit<app.App, 'store'>
  appStream: app.AppStream
  job: app.Job
  consumer: app.Consumer
  step: app.Step
  tested: TestApp
  client: Client
}

/** What may be passed on whole, although the call reads only some of its fields. */
export interface Results {
  claimed: ClaimedMessage
  message: ClaimedMessage & WaitingMessage & DeadLetter
  schedule: Awaited<ReturnType<Millrace['schedules']['put']>>
  lock: NonNullable<Awaited<ReturnType<LockHandle['acquire']>>>
  failures: FailureGroup
  event: ReadEventOf<EventMap> & { webhookId: string }
  clientEvent: ReadEventOf<EventMap> & { stream: string; webhookId: string }
  request: VerifyWebhookInput & ReturnType<TestApp['delivered']>[number]
  address: ReturnType<typeof databaseOf>
}
