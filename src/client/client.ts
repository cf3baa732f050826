import type { Activity, ActivitySpan } from '../base/api/activity.ts'
import type { JobStats, RunFilter, RunPage } from '../base/api/job.ts'
import type { Matches } from '../base/api/matches.ts'
import type { Overview } from '../base/api/overview.ts'
import type { CreatedToken, NewPortalLink, NewToken, PortalLink } from '../base/api/token.ts'
import type { ListedWorker, UnattendedJob } from '../base/api/worker.ts'
import { bodyOf } from './data.ts'
import { createEventTypes, type EventTypesClient } from './event-types.ts'
import type { AnyJob, ChunkOf } from './job-types.ts'
import { createJob, type JobClient } from './jobs.ts'
import { createKeys, type KeysClient } from './keys.ts'
import { createLock, type LockClient, type LockState } from './locks.ts'
import { createQueue, type QueueClient, type QueueStats } from './queues.ts'
import { createSend, jsonOf, memberOf, segment } from './request.ts'
import { createSchedules, type SchedulesClient } from './schedules.ts'
import { readReceiver } from './receiver.ts'
import { createSession, type SessionClient } from './session.ts'
import { createSources, type SourcesClient } from './sources.ts'
import { createStream, listStreams, type StreamClient } from './streams.ts'
import { createTenants, type TenantsClient } from './tenants.ts'
import { createTopic, type TopicClient } from './topics.ts'
import type {
  AnyEvents,
  CallOptions,
  CreateOptions,
  ClientOptions,
  Health,
  PageOptions,
  StreamListOptions,
} from './types.ts'
import { createWebhooks, type WebhooksClient } from './webhooks.ts'

export type { ImportedEndpoint, ImportResult } from '../base/api/webhook-import.ts'
export type { OutputChunk, OutputPage, OutputPart, OutputRestart } from '../base/api/output.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { ofClient, ofCreateClient } from '../base/errors/known-options.ts'
import { refuseUnknown, assertArguments } from '../base/errors/unknown-options.ts'
export { applyOutput } from './apply-output.ts'

/** A Millrace server, over HTTP. */
export interface Client {
  /**
   * A stream by name, typed by the events it holds.
   *
   * @example
   * type OrderEvents = { 'order.created': { id: string } }
   * await client.stream<OrderEvents>('orders').publish({ type: 'order.created', key: 'o_1', data: { id: 'o_1' } })
   * @throws INVALID_NAME
   */
  stream<Events extends object = AnyEvents>(name: string): StreamClient<Events>
  /** Lists streams by name, one page at a time. */
  streams(options?: StreamListOptions): ReturnType<typeof listStreams>
  /** The event types of streams, and their schemas. */
  readonly eventTypes: EventTypesClient
  readonly webhooks: WebhooksClient
  readonly sources: SourcesClient
  readonly tenants: TenantsClient
  /** A job by name. To start a run, send a message to the queue of that name. @throws INVALID_NAME */
  job<Job extends AnyJob = AnyJob>(name: string): JobClient<ChunkOf<Job>>
  /** Lists jobs by name, with their rate, failures and duration. */
  jobs(options?: PageOptions): Promise<{ jobs: JobStats[]; next: string | null }>
  /** Lists the runs of a job, a tenant or an event, the latest first. @throws INVALID_INPUT, NOT_FOUND */
  runs(options: RunFilter & CallOptions): Promise<RunPage>
  /** A queue by name. @throws INVALID_NAME */
  queue(name: string): QueueClient
  /** Lists queues by name, with their message counts. `plain: true` leaves out those of jobs and consumers. */
  queues(
    options?: PageOptions & { plain?: boolean | undefined },
  ): Promise<{ queues: QueueStats[]; next: string | null }>
  /** A topic by name. @throws INVALID_NAME */
  topic(name: string): TopicClient
  /** Lists topics that have queues, by name. */
  topics(options?: PageOptions): Promise<{ topics: { topic: string; queues: number }[]; next: string | null }>
  /** A lock by name. @throws INVALID_NAME */
  lock(name: string): LockClient
  /** Lists locks that are held, by name. */
  locks(options?: PageOptions): Promise<{ locks: LockState[]; next: string | null }>
  readonly schedules: SchedulesClient
  readonly keys: KeysClient
  readonly session: SessionClient
  /**
   * Creates a token for reading the events of a stream, of a tenant, or of a tenant in one stream in a browser.
   *
   * @throws INVALID_INPUT, FORBIDDEN
   */
  createToken(input: NewToken, options?: CreateOptions): Promise<CreatedToken>
  /**
   * Creates a link to the portal where a customer manages its own webhooks.
   *
   * @throws INVALID_INPUT, FORBIDDEN
   */
  createPortalLink(input: NewPortalLink, options?: CreateOptions): Promise<PortalLink>
  /** What needs attention. Takes the same time, no matter how much data there is. */
  overview(options?: CallOptions): Promise<Overview>
  /** Finds tenants by a part of their name or description, an event by its ordering key or `webhook-id`, or a webhook or run by its id. */
  search(text: string, options?: CallOptions): Promise<Matches>
  /** The activity in each minute of the last hour, or each half hour of the last day. */
  activity(span: ActivitySpan, options?: CallOptions): Promise<Activity>
  /** The forwarders and started apps that work on the database, and when drains last ran. */
  workers(options?: CallOptions): Promise<ListedWorker[]>
  /** The jobs that none of those runs. */
  unattendedJobs(options?: CallOptions): Promise<UnattendedJob[]>
  /** Notifies a channel: at most 7999 bytes. @throws PAYLOAD_TOO_LARGE, INVALID_NAME */
  notify(channel: string, payload: string, options?: CallOptions): Promise<void>
  /** Deliveries to the built-in receiver of a development server. */
  received(options?: Parameters<typeof readReceiver>[1]): ReturnType<typeof readReceiver>
  /** Whether the server is ready. Resolves even if it is not. Needs no key. */
  health(options?: CallOptions): Promise<Health>
}

/**
 * Creates a client. It keeps no connections open, doesn't have to be closed, and runs wherever there is a `fetch`:
 * Node, Deno, browsers and Cloudflare Workers.
 *
 * Every failure is a MillraceError with the server's code and details. If the server doesn't respond, the code is
 * SERVER_UNREACHABLE. If a proxy responds instead, the error is `retryable`, unless it calls the request too large.
 *
 * @throws INVALID_INPUT (fields `url`, `key`, `tenant`, `database`)
 */
export function createClient(options: ClientOptions): Client {
  assertArguments(ofCreateClient, [options])
  const send = createSend(options)
  const client: Client = {
    stream: (name) => createStream(send, name),
    streams: (options) => listStreams(send, options),
    eventTypes: createEventTypes(send),
    webhooks: createWebhooks(send),
    sources: createSources(send),
    tenants: createTenants(send),
    job: (name) => createJob(send, name),
    jobs: async ({ signal, ...query } = {}) => jsonOf(await send({ path: '/v1/jobs', query, signal })),
    async runs(options) {
      assertTenantOrAll(options)
      const { signal, ...query } = options
      return jsonOf(await send({ path: '/v1/runs', query, signal }))
    },
    queue: (name) => createQueue(send, name),
    queues: async ({ signal, plain, ...range } = {}) =>
      jsonOf(await send({ path: '/v1/queues', query: { ...range, plain: plain?.toString() }, signal })),
    topic: (name) => createTopic(send, name),
    topics: async ({ signal, ...query } = {}) => jsonOf(await send({ path: '/v1/topics', query, signal })),
    lock: (name) => createLock(send, name),
    locks: async ({ signal, ...query } = {}) => jsonOf(await send({ path: '/v1/locks', query, signal })),
    schedules: createSchedules(send),
    keys: createKeys(send),
    session: createSession(send),
    async createToken(input, options) {
      assertTenantOrAll(input)
      return jsonOf(await send({ ...options, method: 'POST', path: '/v1/tokens', body: bodyOf(input) }))
    },
    createPortalLink: async (input, options) =>
      jsonOf(await send({ ...options, method: 'POST', path: '/v1/portal-links', body: bodyOf(input) })),
    activity: async (span, { signal } = {}) =>
      jsonOf(await send({ path: '/v1/activity', query: { span }, signal })),
    workers: async ({ signal } = {}) => memberOf(await send({ path: '/v1/workers', signal }), 'workers'),
    unattendedJobs: async ({ signal } = {}) =>
      memberOf(await send({ path: '/v1/workers', signal }), 'unattendedJobs'),
    overview: async ({ signal } = {}) => jsonOf(await send({ path: '/v1/overview', signal })),
    search: async (q, { signal } = {}) => jsonOf(await send({ path: '/v1/search', query: { q }, signal })),
    async notify(channel, payload, { signal } = {}) {
      const path = `/v1/channels/${segment('channel', channel)}`
      await send({ method: 'POST', path, body: bodyOf({ payload }), signal })
    },
    received: (options) => readReceiver(send, options),
    // a 503 has the same report
    health: async ({ signal } = {}) => jsonOf(await send({ path: '/readyz', signal, alsoOk: 503 })),
  }
  return refuseUnknown(client, ofClient)
}
