// The overloads of `app.job`, which infer a job's types from its options and its handler.
import type { Noting, OnlyWith } from '../../base/errors/overloads.ts'
import type { BatchItem } from '../../postgres/db/held-call.ts'
import type { AsJson } from '../../base/json/as-json.ts'
import type { InputOf, OutputOf, StandardSchema } from '../../base/json/standard-schema.ts'
import type { SentMessage } from '../../work/queues/send-messages.ts'
import type { Schedule } from '../../work/schedules/schedule.ts'
import type { SignalSchemas } from '../../work/steps/check-signal.ts'
import type { IfOnlyOn, OnlyForEvents, OnlyWithoutSchema } from './job-overloads.ts'
import type {
  EventJobWithoutInput,
  EventRun,
  Job,
  JobOptions,
  JobRun,
  RunEvent,
  Selections,
} from './job-types.ts'
import type { SentSignals, WithSignals } from './signal-types.ts'
import type { EventSelection } from '../streams/stream-types.ts'

type Starts = { send: SentMessage; sendMany: SentMessage[]; schedule: Schedule }

/** The same for a handler that states its own type of data. It still fits where a `Job` is expected. */
type WithoutInput<Handle> = Omit<Handle, keyof Starts> & { readonly '~withoutInput': true } & {
  [Call in keyof Starts]: (
    this: 'a job with `on` needs an `input` for this',
    ...given: unknown[]
  ) => BatchItem<Starts[Call]>
}

type Declared<Shape, Data, Handle> = IfOnlyOn<
  Shape,
  unknown extends Data ? Handle : WithoutInput<Handle>,
  Handle
>

/** What the options may be, whichever types the job has. Those that a wrapper may pass with a generic type can be anything. */
type AnyOptions = Omit<JobOptions<never>, Unchecked> & Record<Unchecked, unknown>
type Unchecked = 'on' | 'cancelOn' | 'cancelKey' | 'output' | 'progress' | 'signals'

/** The schemas of a job's options `output` and `progress`. */
interface Reports<Chunk extends StandardSchema, Progress extends StandardSchema> {
  output?: Chunk
  progress?: Progress
}

type Read<Schema extends StandardSchema> = AsJson<OutputOf<Schema>>

type SentRun<Data, Env, Chunk extends StandardSchema, Progress extends StandardSchema> = JobRun<
  AsJson<Data>,
  Env,
  RunEvent | undefined,
  InputOf<Chunk>,
  InputOf<Progress>
>

/** `app.job`. A handler that returns has succeeded, with that result. One that throws is retried. */
export interface DeclareJob<Env> {
  /** Declares a job whose input a schema checks. */
  <
    Schema extends StandardSchema,
    Result,
    Chunk extends StandardSchema = StandardSchema,
    Progress extends StandardSchema = StandardSchema,
    CancelOn extends Selections = Selections,
    Signals extends SignalSchemas = SignalSchemas,
    Shape = unknown,
  >(
    name: string,
    options: JobOptions<WithSignals<SentRun<OutputOf<Schema>, Env, Chunk, Progress>, Signals>, CancelOn> &
      Reports<Chunk, Progress> & { signals?: Signals; input: Schema } & Noting<Shape>,
    handler: (run: WithSignals<SentRun<OutputOf<Schema>, Env, Chunk, Progress>, Signals>) => Result,
    ...none: OnlyWith<Shape, { input: unknown }>
  ): Job<InputOf<Schema>, Awaited<Result>, Read<Chunk>, Read<Progress>, SentSignals<Signals>>
  /** Declares a job that events start. */
  <
    On extends EventSelection | readonly EventSelection[],
    Result,
    Chunk extends StandardSchema = StandardSchema,
    Progress extends StandardSchema = StandardSchema,
    CancelOn extends Selections = Selections,
    Signals extends SignalSchemas = SignalSchemas,
    Shape = unknown,
  >(
    name: string,
    options: Omit<JobOptions<WithSignals<EventRun<On, Env, Chunk, Progress>, Signals>, CancelOn>, 'on'> &
      Reports<Chunk, Progress> & { signals?: Signals; on: On; input?: never; cron?: never } & Noting<Shape>,
    handler: (run: WithSignals<EventRun<On, Env, Chunk, Progress>, Signals>) => Result,
    ...none: OnlyForEvents<Shape>
  ): EventJobWithoutInput<Awaited<Result>, Read<Chunk>, Read<Progress>, SentSignals<Signals>>
  /** Declares a job without a schema, such as one with a `cron`. */
  <
    Data = unknown,
    Result = unknown,
    Chunk extends StandardSchema = StandardSchema,
    Progress extends StandardSchema = StandardSchema,
    CancelOn extends Selections = Selections,
    Signals extends SignalSchemas = SignalSchemas,
    Shape = unknown,
    OnShape = unknown,
  >(
    name: string,
    options: JobOptions<WithSignals<SentRun<Data, Env, Chunk, Progress>, Signals>, CancelOn> &
      Reports<Chunk, Progress> & { signals?: Signals; input?: never; on?: Noting<OnShape> } & Noting<Shape>,
    handler: (run: WithSignals<SentRun<Data, Env, Chunk, Progress>, Signals>) => Result,
    ...none: OnlyWithoutSchema<Shape, OnShape, AnyOptions>
  ): Declared<Shape, Data, Job<Data, Awaited<Result>, Read<Chunk>, Read<Progress>, SentSignals<Signals>>>
}
