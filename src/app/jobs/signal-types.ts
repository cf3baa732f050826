import type { InputOf, OutputOf, StandardSchema } from '../../base/json/standard-schema.ts'
import type { SignalSchemas } from '../../work/steps/check-signal.ts'
import type { Step } from '../../work/steps/step.ts'

/** What `job.signal` takes for each name. Unknown: the job has no `signals`. */
export type SentSignals<Schemas extends SignalSchemas> = string extends keyof Schemas
  ? unknown
  : { -readonly [Name in keyof Schemas]: InputOf<Schemas[Name]> }

/** A name that is written out has to be declared. One that is computed, such as `approval-${number}`, can be any. */
export type SignalName<Signals, Name extends string> = unknown extends Signals
  ? Name
  : Name extends keyof Signals
    ? Name
    : {} extends Record<Name, true>
      ? Name
      : keyof Signals & string

export type SignalValue<Signals, Name> = Name extends keyof Signals ? Signals[Name] : unknown

/** The signals whose value may be undefined. */
export type WithoutValue<Signals> = unknown extends Signals
  ? unknown
  : { [Name in keyof Signals as undefined extends Signals[Name] ? Name : never]: true }

interface WaitsForSignals<Schemas extends SignalSchemas> {
  /** Waits for the signal of this name, which may have come already (R3). Undefined after the timeout; default: none. */
  waitFor<Name extends string, Value = Name extends keyof Schemas ? OutputOf<Schemas[Name]> : unknown>(
    name: SignalName<Schemas, Name>,
    options?: {
      timeoutMs?: number
      /** Takes the place of the one in `signals`, but only in the run: a value that it rejects fails the run. */
      schema?: StandardSchema<unknown, Value>
    },
  ): Promise<{ value: NoInfer<Value> } | undefined>
}

/** A handler's argument, whose `step.waitFor` knows the job's signals. */
export type WithSignals<Run, Schemas extends SignalSchemas> = string extends keyof Schemas
  ? Run
  : Omit<Run, 'step'> & { readonly step: Omit<Step, 'waitFor'> & WaitsForSignals<Schemas> }
