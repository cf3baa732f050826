import { holdsValues, withoutValues } from '../../base/errors/query-values.ts'
import type { RunError, ThrownValue } from '../../base/api/run-log.ts'
import { bareError } from '../../base/errors/bare-error.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { isLongerThan, shortened } from '../../base/errors/text.ts'
import type { JsonSafe } from '../../base/errors/millrace-error.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { runLimits } from './limits.ts'
import { isPlainObject } from '../../base/names/labels.ts'

type Fields = Record<string, JsonSafe>

/** An error as it is saved. Its fields are apart, so that none can take the place of another part. */
interface SavedError {
  name: string
  message: string
  stack?: string | undefined
  fields: Fields
  cause?: SavedError | undefined
  errors?: SavedError[] | undefined
}

/** How much of an error is kept. */
interface Detail {
  textLength: number
  /** Of an object or a list. */
  members: number
  /** Levels of objects in a field, and of causes. */
  depth: number
}

/** What the parts of one error share. */
interface Budget {
  left: number
  /** The errors that were saved so far. With it, those in fields are saved too, like members. */
  met?: Set<unknown> | undefined
}

/** The first one that fits is used. The last always does. */
const details: readonly Detail[] = [
  { textLength: 2000, members: 50, depth: 3 },
  { textLength: 500, members: 20, depth: 2 },
  { textLength: 500, members: 20, depth: 1 },
  { textLength: 200, members: 10, depth: 0 },
  { textLength: 100, members: 3, depth: 0 },
]
const longStacks: Detail = { textLength: 4000, members: 50, depth: 5 }
/** Often getters of a class. They come first, so they are always kept. */
const usualFields = ['code', 'status', 'statusCode']
const ownParts = new Set([
  'name',
  'message',
  'stack',
  'cause',
  'toJSON',
  ...Object.getOwnPropertyNames(Object.prototype),
])
/** HTTP clients attach the request, with its credentials. */
const secret = /^(?:config|options|request)$|(?:authorization|cookies?|password|secret|token|api.?key)$/i
/** Bounds the work for one error. */
const maxValues = 2000
/** How many errors in fields are kept. They get less detail, so that they don't push out the error's own stack. */
const maxWrapped = 3
const ofWrapped: Detail = { textLength: 1000, members: 5, depth: 1 }

/** Whatever was thrown, as JSON text within the limit. It never throws. */
export function errorText(error: unknown): string {
  return JSON.stringify(saveWithin(error, runLimits.errorBytes, details, false))
}

/** Whatever was thrown, for people: with longer stacks, and its causes and the errors in its fields in a list. It never throws. */
export function runErrorOf(error: unknown, maxBytes: number): RunError {
  const [own, ...causes] = flatten(saveWithin(error, maxBytes, [longStacks, ...details], true))
  return { ...own!, causes }
}

/** Also for errors of another realm. It never throws. */
export function isError(value: unknown): boolean {
  const test = (): boolean =>
    value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'
  return unlessThrown(test) === true
}

/** Whether a field or a header with this name is likely to hold credentials. */
export function isSecret(name: string): boolean {
  return secret.test(name)
}

function saveWithin(
  error: unknown,
  maxBytes: number,
  choices: readonly Detail[],
  withWrapped: boolean,
): SavedError {
  let saved: SavedError | undefined
  for (const detail of choices) {
    saved = save(error, detail, { left: maxValues, met: withWrapped ? new Set() : undefined })
    if (!isLongerThan(JSON.stringify(saved), maxBytes)) break
  }
  return saved!
}

function flatten({ name, message, stack, fields, cause, errors = [] }: SavedError): ThrownValue[] {
  const inner = cause === undefined ? errors : [cause, ...errors]
  return [{ name, message, stack: stack ?? null, fields }, ...inner.flatMap(flatten)]
}

/** The reverse of {@link errorText}. Classes aren't restored. */
export function savedError(text: string): Error {
  return restore(JSON.parse(text) as SavedError)
}

/** An error with the fields that would be saved of it. Any other value stays as it is. It never throws. */
export function withoutCredentials(value: unknown): unknown {
  return isError(value) && bareError(value) !== value ? savedError(errorText(value)) : value
}

function restore({ name, message, stack, fields, cause, errors }: SavedError): Error {
  const options = cause && { cause: restore(cause) }
  const error = errors
    ? new AggregateError(errors.map(restore), message, options)
    : new Error(message, options)
  Object.defineProperty(error, 'name', { value: name, writable: true, configurable: true })
  return Object.assign(error, fields, { stack: stack ?? `${name}: ${message}` })
}

function save(error: unknown, detail: Detail, budget: Budget): SavedError {
  const { textLength, members, depth } = detail
  const text = (key: string): string | undefined => {
    const value = read(error, key)
    return typeof value === 'string' ? shortened(withoutValues(value), textLength) : undefined
  }
  const saveInner = (inner: unknown): SavedError => save(inner, { ...detail, depth: depth - 1 }, budget)
  const goesOn = depth > 0 && --budget.left > 0
  const cause = read(error, 'cause')
  const errors = unlessThrown(() => membersOf(error)?.slice(0, members))
  const keys = [...usualFields, ...keysOf(error)].filter((key) => !(errors && key === 'errors'))
  const fields = fieldsOf(error, new Set(keys.filter((key) => !ownParts.has(key))), detail, budget)
  budget.met?.add(error)
  return {
    name: text('name') ?? 'Error',
    message: text('message') ?? shortened(textOf(error, fields), textLength),
    stack: stackOf(error, textLength),
    fields,
    cause: goesOn && cause !== undefined && cause !== null ? saveInner(cause) : undefined,
    errors: goesOn ? (errors?.map(saveInner) ?? saveWrapped(error, detail, budget)) : undefined,
  }
}

/** For something without a message. An object is shown by the fields that are kept, so without its credentials. */
function textOf(thrown: unknown, fields: Fields): string {
  const text = describeError(thrown)
  return typeof thrown === 'object' && text.includes('[object ') && Object.keys(fields).length > 0
    ? JSON.stringify(fields)
    : text
}

/** Many libraries keep the reason in a field, such as `original` or `lastError`. Of a list, the last ones are kept. */
function saveWrapped(error: unknown, outer: Detail, budget: Budget): SavedError[] | undefined {
  const { met } = budget
  if (met === undefined) return undefined
  // a SuppressedError doesn't list its two
  const values = ['error', 'suppressed', ...keysOf(error).slice(0, outer.members)]
    .filter((key) => !secret.test(key) && !holdsValues(error, key))
    .flatMap((key) => {
      const value = read(error, key)
      return (
        unlessThrown(() => (Array.isArray(value) ? (value as unknown[]).slice(-maxWrapped) : [value])) ?? []
      )
    })
  const detail = {
    textLength: Math.min(ofWrapped.textLength, outer.textLength),
    members: ofWrapped.members,
    depth: Math.min(ofWrapped.depth, outer.depth - 1),
  }
  return [...new Set(values)]
    .filter((value) => isError(value) && !met.has(value))
    .slice(-maxWrapped)
    .map((value) => save(value, detail, budget))
}

/** A stack begins with the message. A long one is cut first, so that the frames stay. */
function stackOf(error: unknown, length: number): string | undefined {
  const [stack, message] = [read(error, 'stack'), read(error, 'message')].map((text) =>
    typeof text === 'string' ? withoutValues(text) : undefined,
  )
  if (stack === undefined) return undefined
  const start = typeof message === 'string' && stack.length > length ? stack.indexOf(message) : -1
  const end = start < 0 ? 0 : start + (message as string).length
  return shortened(shortened(stack.slice(0, end), length / 4) + stack.slice(end, end + length), length)
}

function fieldsOf(from: unknown, keys: Iterable<string>, detail: Detail, budget: Budget): Fields {
  const kept: [string, JsonSafe][] = []
  for (const key of keys) {
    if (kept.length === detail.members) break
    const isLeftOut = key.length > 100 || secret.test(key) || holdsValues(from, key)
    const value = isLeftOut ? undefined : unlessThrown(() => plain(read(from, key), detail, budget))
    if (value !== undefined) kept.push([key, value])
  }
  return Object.fromEntries(kept)
}

/** Undefined for functions and for instances of classes, such as sockets. */
function plain(value: unknown, detail: Detail, budget: Budget): JsonSafe | undefined {
  if (typeof value === 'string' || typeof value === 'bigint')
    return shortened(withoutValues(String(value)), detail.textLength)
  if (typeof value === 'number' || typeof value === 'boolean' || value === null) return value
  if (Object.prototype.toString.call(value) === '[object Date]') return (value as Date).toJSON()
  if (typeof value !== 'object' || detail.depth === 0 || --budget.left < 0) return undefined
  const inner = { ...detail, depth: detail.depth - 1 }
  if (Array.isArray(value))
    return value.slice(0, detail.members).map((item) => plain(item, inner, budget) ?? null)
  if (value instanceof Response) return { status: value.status }
  return isPlainObject(value) ? fieldsOf(value, keysOf(value), inner, budget) : undefined
}

/** Of an `AggregateError`, also from another realm. In other errors, `errors` is a field like any other. */
function membersOf(error: unknown): unknown[] | undefined {
  const { value, enumerable } = Object.getOwnPropertyDescriptor(error, 'errors') ?? {}
  return Array.isArray(value) && (!enumerable || error instanceof AggregateError) ? value : undefined
}

function keysOf(value: unknown): string[] {
  return (
    unlessThrown(() =>
      typeof value === 'object' && !ArrayBuffer.isView(value) ? Object.keys(value!) : [],
    ) ?? []
  )
}

function read(from: unknown, key: string): unknown {
  return unlessThrown(() => (from as Record<string, unknown> | undefined)?.[key])
}
