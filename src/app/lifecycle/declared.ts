import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { DeclaredSource } from '../../webhooks/inbound/known-sources.ts'
import type { JobDeclaration } from '../../work/jobs/declarations.ts'
import type { SharedLimit } from '../../work/jobs/shared-limits.ts'
import type { Retention } from '../../events/streams/stream-info.ts'
import type { Format } from '../../webhooks/sending/formats/own-format.ts'
import type { ConsumerCode } from '../../work/consumers/run-consumer.ts'
import type { ConsumerOptions } from '../consumers/consumer-types.ts'
import type { JobOptions, JobRun } from '../jobs/job-types.ts'
import type { JobWarnings } from '../jobs/job-warnings.ts'
import type { AssertKeys } from '../jobs/sent-keys.ts'
import type { DescribedEvent } from '../streams/stream-types.ts'

/** For a stream whose events Millrace itself writes. */
export interface StreamForm {
  /** The types that filters may name. Default: any. */
  types?: readonly string[] | undefined
  /** What its jobs require of an event: `source:NAME` or `table`. */
  origin?: string
  /** Turns stored data into what readers and jobs get. */
  decode?: (data: unknown) => unknown
}

export interface DeclaredStream extends StreamForm {
  name: string
  retention: Partial<Retention> | undefined
  /** Undefined: any type, with any data. */
  events: ReadonlyMap<string, DescribedEvent> | undefined
  formats?: ReadonlyMap<string, Format> | undefined
}

export interface DeclaredJob extends Pick<
  JobOptions,
  'input' | 'output' | 'progress' | 'signals' | 'onFailure' | 'runOptions' | 'cancelKey'
> {
  declaration: JobDeclaration
  run: (run: JobRun) => unknown
  /** Its handler's type promises an event. */
  needsEvent: boolean
  warnings?: JobWarnings
  assertKeys?: AssertKeys | undefined
  /** This job only runs the hook of another, and never calls `run`: see src/app/jobs/end-hook.ts. */
  onEnd?: JobOptions['onEnd']
  /** This job runs a consumer, whose handler is `run`: see src/app/consumers/consumer.ts. */
  consumer?: Pick<ConsumerCode, 'client' | 'batchSize' | 'timeoutMs' | 'maxAttempts' | 'sendsInReplay'> & {
    reset: ConsumerOptions['reset']
  }
}

/** The declarations of one kind, by name. */
export interface Register<Item> {
  /** Replaces an item of that name, if `OnDeclared` allows it. @throws INVALID_INPUT if the name is taken */
  add(name: string, item: Item): void
  /** Like `add`, for an item that completes the earlier one. */
  replace(name: string, item: Item): void
  get(name: string): Item | undefined
  all(): Item[]
}

/** What an app has declared so far. */
export interface Declared {
  /** Grows with each declaration. */
  revision: number
  jobs: Register<DeclaredJob>
  limits: Register<SharedLimit>
  sources: Register<DeclaredSource>
  streams: Register<DeclaredStream>
}

/**
 * Called before a declaration is added, with the one that has its name, if any. Returns whether it takes that place, or
 * throws to refuse it.
 */
export type OnDeclared = (kind: string, name: string, first: unknown, second: unknown) => boolean

export function createDeclared(onChange: () => void, onDeclared: OnDeclared): Declared {
  function changed(): void {
    declared.revision++
    onChange()
  }
  const declared: Declared = {
    revision: 0,
    jobs: createRegister('job', changed, onDeclared),
    limits: createRegister('limit', changed, onDeclared),
    sources: createRegister('source', changed, onDeclared),
    streams: createRegister('stream', changed, onDeclared),
  }
  return declared
}

/** A name that comes twice without an `await` in between is a mistake. No hot reload is that fast. */
function createRegister<Item>(kind: string, onChange: () => void, onDeclared: OnDeclared): Register<Item> {
  const items = new Map<string, Item>()
  const loading = new Set<string>()
  return {
    add(name, item) {
      if (loading.has(name)) throw invalidInput('name', `is taken: the app already has a ${kind} "${name}"`)
      const applies = onDeclared(kind, name, items.get(name), item)
      if (loading.size === 0) void Promise.resolve().then(() => loading.clear())
      loading.add(name)
      if (!applies) return
      items.set(name, item)
      onChange()
    },
    replace(name, item) {
      items.set(name, item)
      onChange()
    },
    get: (name) => items.get(name),
    all: () => [...items.values()],
  }
}

/** The error for an event type that the app doesn't declare. */
export function unknownType({ name, types: known = [] }: DeclaredStream, field: string, type: string): Error {
  const shown = known.length > 20 ? [...known.slice(0, 20), '…'] : known
  return invalidInput(field, `names "${type}", but the stream "${name}" only declares: ${shown.join(', ')}`)
}

/** The error for a run that somebody wants to start without an event. */
export function onlyOnEvents(job: string): Error {
  return invalidInput('job', `"${job}" only runs on events: publish one, or give the job an input`)
}
