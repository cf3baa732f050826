import type { StepKind } from '../../base/api/run.ts'
import type { StandardSchema } from '../../base/json/standard-schema.ts'
import type { JobCode, RunHost } from './job-code.ts'
import type { RunRecord } from './run-record.ts'
import type { SavedStep, Wait } from './save-steps.ts'
import type { Line } from './slots.ts'
import type { StepAttempt } from './step-attempt.ts'
import type { StepPromise } from './step-promise.ts'
import type { StepOptions } from './step.ts'

/** Saves the result of a step as part of a transaction. */
export type Checkpoint = (tx: unknown, result?: unknown) => Promise<void>

/** A step with a function. What that returns is saved afterwards, unless `checkpoint` has done so. */
export interface WorkPlan {
  kind: StepKind
  options: StepOptions
  /** An attempt only starts with one of them. */
  slots?: Line | undefined
  /** The user's function, whose text `UnawaitedSteps` reads. */
  given?: unknown
  work(context: StepAttempt, checkpoint: Checkpoint): unknown
}

/** A step that waits. `wait` is only called if it isn't saved yet. */
export interface WaitPlan {
  kind: StepKind
  /** The job that it calls. */
  job?: string
  /** For the value of a signal. */
  schema?: StandardSchema | undefined
  /** Roughly how many bytes of input `wait` copies. */
  inputSize?: () => number
  wait(traceparent: string | undefined): Wait | Promise<Wait>
  /** For a step whose saved result isn't what the code gets. Returns the failures in it. If it throws, the run fails. */
  settle?: (promise: StepPromise, step: SavedStep) => Error[]
}

/** What a call of `step` asks for. */
export type Plan = WorkPlan | WaitPlan

/** What `createStep` needs. */
export interface StepParts {
  code: JobCode
  host: RunHost
  tenant: string | null
  /** The run's record, if it has entries to store. */
  unstored(): RunRecord | undefined
  /** Returns the promise of a step. `plan` throws if the call is invalid. */
  reach(name: string, plan: () => Plan): Promise<unknown>
}
