import type { ActivitySpan, JobActivity } from '../base/api/activity.ts'
import type { ChildPage } from '../base/api/children.ts'
import type { FailureGroup, FailureProgress, JobFailures } from '../base/api/job-failures.ts'
import type {
  JobDetails,
  ListedRun,
  NewRun,
  NewRunToken,
  RunDetails,
  RunPage,
  RunStep,
} from '../base/api/job.ts'
import type { OutputPage, OutputPart } from '../base/api/output.ts'
import type { FailedAttempt, RunLogPage, RunLogRange } from '../base/api/run-log.ts'
import type {
  CancelScope,
  RetryPoint,
  RunAddress,
  RunQuery,
  RunSelection,
  SignalOutcome,
} from '../base/api/run.ts'
import type { CreatedToken } from '../base/api/token.ts'
import { invalidInput } from '../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { systemClock } from '../base/ports/system-ports.ts'
import type { Answer } from './answer-error.ts'
import { bodyOf, objectWithData } from './data.ts'
import { followOutput, type OutputOptions } from './follow-output.ts'
import { jsonOf, memberOf, segment, type Send } from './request.ts'
import type { CallOptions, CreateOptions } from './types.ts'
import { warnOfProxy } from './warn-of-proxy.ts'

/** The options of a call about one run. */
export interface RunOptions extends CallOptions {
  /** Throw NOT_FOUND unless the run belongs to this tenant. Use it when a customer has named the run. */
  tenant?: string
}

/** The options of a call about a group of failures, which takes one request for every thousand runs. */
export interface FailureOptions extends CallOptions {
  /** Called after each request, with the number of runs so far. */
  onProgress?: (count: number) => void
}

/** A job that an app has declared. Each call throws NOT_FOUND if the job or the run is unknown. */
export interface JobClient<Chunk = unknown> {
  stats(options?: CallOptions): Promise<JobDetails>
  /** How many runs have succeeded and failed in each minute of the last hour, or each half hour of the last day. */
  activity(span: ActivitySpan, options?: CallOptions): Promise<JobActivity>
  /** The runs that are retrying or have failed, grouped by error. */
  failures(options?: CallOptions): Promise<JobFailures>
  /** Continues the failed runs of a group, or ends the pause of those that are retrying. Returns how many. */
  retryFailures(group: Pick<FailureGroup, 'state' | 'pattern'>, options?: FailureOptions): Promise<number>
  /**
   * Cancels the retrying runs of a group. Failed runs are dismissed: they stay in the job's history, but can't be retried.
   * Returns how many.
   */
  cancelFailures(group: Pick<FailureGroup, 'state' | 'pattern'>, options?: FailureOptions): Promise<number>
  /**
   * Starts a run as `job.send` does, and returns its id. For a duplicate, that is the id of the run that has the dedupe key.
   *
   * @throws INVALID_INPUT, also from the job's schema; CONFLICT if the server doesn't have that
   */
  start(run: NewRun, options?: CreateOptions): Promise<number>
  /** A run, by its id or by `{ dedupeKey, tenant }`. `dataText` is its input as it was sent. */
  get(run: RunAddress, options?: RunOptions): Promise<RunDetails & { dataText: string }>
  /** A page of the runs, the newest first, without their results and with only the start of their input. It can be short or empty and still have a `next`. */
  list(query?: RunQuery & CallOptions): Promise<{ runs: ListedRun[]; next: string | null }>
  /** The steps in the order in which they began, or only the one with a `name`, in full. With `fromStep`, those that such a retry runs again. */
  steps(run: RunAddress, options?: RunOptions & { name?: string } & RetryPoint): Promise<RunStep[]>
  /** Yields what the run emits, until it has ended or the signal aborts. It continues after an outage. */
  output(run: RunAddress, options?: RunOptions & OutputOptions): AsyncIterable<OutputPart<Chunk>>
  /** One page of what the run has emitted so far. */
  readOutput(run: RunAddress, options?: RunOptions & OutputOptions): Promise<OutputPage<Chunk>>
  /** The runs that the `callMany` of this name has started, the failed ones first. `limit`: 1 to 100, default 20. */
  children(
    run: RunAddress,
    step: string,
    options?: RunOptions & { cursor?: string | undefined; limit?: number | undefined },
  ): Promise<ChildPage>
  /** A page of the lines that the run has logged, oldest first. */
  logs(run: RunAddress, options?: RunOptions & RunLogRange): Promise<RunLogPage>
  /** The last 20 attempts of the handler and the steps that have failed, oldest first, with their stacks. */
  attempts(run: RunAddress, options?: RunOptions): Promise<FailedAttempt[]>
  /**
   * Sends a signal, which is kept until the run waits for it. The default value is null.
   *
   * @throws INVALID_INPUT from the job's `signals`, if the server has the app's code
   */
  signal(
    run: RunAddress,
    name: string,
    value?: unknown,
    options?: RunOptions & CreateOptions,
  ): Promise<Exclude<SignalOutcome, 'unknown'>>
  /** False: the run had already ended, and left no children to cancel. */
  cancel(run: RunAddress, options?: RunOptions & CancelScope): Promise<boolean>
  /** Cancels all unfinished runs with a key, a tenant, or both, and the runs that they have called. Returns how many matched. */
  cancelAll(selection: RunSelection, options?: CancelScope & CreateOptions): Promise<number>
  /** Continues a failed run and the callers that failed with it, or starts its or its called runs' next attempt now. False: neither applies. */
  retry(run: RunAddress, options?: RunOptions & RetryPoint & CreateOptions): Promise<boolean>
  /** Creates a token for `followRun` in `millrace/live`. */
  token(run: RunAddress, options?: RunOptions & NewRunToken & CreateOptions): Promise<CreatedToken>
}

export function createJob<Chunk>(send: Send, name: string): JobClient<Chunk> {
  const path = `/v1/jobs/${segment('job', name)}`
  /** All options go into the query, so that the server refuses a misspelled tenant. */
  function call(
    run: RunAddress,
    rest: string,
    { signal, idempotencyKey, ...query }: RunOptions & CreateOptions = {},
    body?: object,
  ): Promise<Answer> {
    assertTenantOrAll(query)
    if (typeof run === 'object' && run !== null) {
      assertTenantOrAll(run)
      if (run.tenant !== undefined && (query.tenant ??= run.tenant) !== run.tenant)
        throw invalidInput('tenant', 'differs between the run and the options: pass it once')
    }
    const address = segment('run', typeof run === 'object' ? `key:${run?.dedupeKey ?? ''}` : String(run))
    return send({
      path: `${path}/runs/${address}${rest}`,
      query,
      signal,
      idempotencyKey,
      ...(body && { method: 'POST', body: bodyOf(body) }),
    })
  }
  const readOutput: JobClient<Chunk>['readOutput'] = async (run, options) =>
    jsonOf(await call(run, '/output', options))
  const changeFailures =
    (how: string): JobClient['retryFailures'] =>
    async ({ state, pattern }, { signal, onProgress } = {}) => {
      let total = 0
      for (let cursor: string | undefined; ;) {
        const body = bodyOf({ state, pattern, cursor })
        const { count, next } = jsonOf<FailureProgress>(
          await send({ method: 'POST', path: `${path}/failures/${how}`, body, signal }),
        )
        total += count
        onProgress?.(total)
        if (next === null) return total
        cursor = next
      }
    }
  return {
    readOutput,
    async *output(run, options = {}) {
      const { after: _, ...rest } = options
      // a dedupe key may move on to another run
      const id = typeof run === 'object' ? memberOf<number>(await call(run, '', rest), 'id') : run
      const read = (after: number): ReturnType<typeof readOutput> =>
        readOutput(id, { ...rest, after }).catch((error: unknown) => {
          warnOfProxy(error)
          throw error
        })
      yield* followOutput(read, systemClock, options)
    },
    stats: async ({ signal } = {}) => jsonOf(await send({ path, signal })),
    activity: async (span, { signal } = {}) =>
      jsonOf(await send({ path: `${path}/activity`, query: { span }, signal })),
    failures: async ({ signal } = {}) => jsonOf(await send({ path: `${path}/failures`, signal })),
    retryFailures: changeFailures('retry'),
    cancelFailures: changeFailures('cancel'),
    start: async (run, { signal, idempotencyKey } = {}) =>
      memberOf(
        await send({ method: 'POST', path: `${path}/runs`, body: bodyOf(run), signal, idempotencyKey }),
        'id',
      ),
    get: async (run, options) => objectWithData(await call(run, '', options)),
    async list(options = {}) {
      assertTenantOrAll(options)
      const { signal, after = '0', ...filter } = options
      // a query leaves null out, and more runs would match
      for (const [field, value] of Object.entries({ ...filter, after }))
        if (value === null) throw invalidInput(field, 'must not be null')
      const query = { ...filter, job: name, after }
      const { runs, next } = jsonOf<RunPage>(await send({ path: '/v1/runs', query, signal }))
      return { runs, next }
    },
    steps: async (run, options) => memberOf(await call(run, '/steps', options), 'steps'),
    children: async (run, step, options) =>
      jsonOf(await call(run, '/children', { ...options, step } as RunOptions)),
    logs: async (run, options) => jsonOf(await call(run, '/logs', options)),
    attempts: async (run, options) => memberOf(await call(run, '/attempts', options), 'attempts'),
    signal: async (run, name, value, options) =>
      memberOf(await call(run, '/signal', options, { name, value }), 'outcome'),
    cancel: async (run, { calledRuns, ...options } = {}) =>
      memberOf(await call(run, '/cancel', options, { calledRuns }), 'cancelled'),
    async cancelAll(selection, { calledRuns, signal, idempotencyKey, ...query } = {}) {
      // JSON would leave an undefined field out, and more runs would match; the server refuses null
      const fields = Object.entries(selection ?? {}).map(([name, value]) => [name, value ?? null])
      const body = bodyOf({ ...(calledRuns !== undefined && { calledRuns }), ...Object.fromEntries(fields) })
      const request = { path: `${path}/cancel`, method: 'POST', query, signal, idempotencyKey, body } as const
      return memberOf(await send(request), 'cancelled')
    },
    retry: async (run, { fromStep, ...options } = {}) =>
      memberOf(await call(run, '/retry', options, { fromStep }), 'retried'),
    token: async (run, { expiresInSeconds, showError, ...options } = {}) =>
      jsonOf(await call(run, '/token', options, { expiresInSeconds, showError })),
  }
}
