import { forLog } from '../../base/errors/bare-error.ts'
import type { RunLogLine } from '../../base/api/run-log.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { runLimits } from './limits.ts'
import { ValueCopier } from './log-value.ts'
import { isError } from './saved-error.ts'
import { isPlainObject } from '../../base/names/labels.ts'

/** What was passed to a method of `log`, sorted. */
interface Arguments {
  /** The parts of the message. */
  words: unknown[]
  object: object | undefined
  err: unknown
}

/** A line as it is kept. */
export interface LogLine extends Pick<RunLogLine, 'message' | 'fields'> {
  /** Both as JSON, within the limit. */
  text: string
  /** The fields as they were given, for the serializers of the app's logger. Reading them may throw. */
  given(): object
}

const cutNote = ` [cut: a line is limited to ${runLimits.logLineBytes} bytes]`

/**
 * Takes the arguments as `console`, pino and most other loggers do: the first plain object becomes the fields, the first
 * error becomes the field `err`, and the rest is the message. It never throws.
 */
export function logLineOf(values: readonly unknown[]): LogLine {
  const sorted = sort(values)
  const given = (): object =>
    forLogger({ ...sorted.object, ...(sorted.err !== undefined && { err: sorted.err }) })
  // characters can take up to six bytes in JSON
  for (let length: number = runLimits.logLineBytes; ; length = Math.floor(length * 0.8)) {
    const line = copy(sorted, length)
    const text = JSON.stringify(line)
    if (!isLongerThan(text, runLimits.logLineBytes)) return { ...line, text, given }
  }
}

/** The app's logger gets the fields as they are, apart from errors and texts with a query's values. */
function forLogger(fields: object): object {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      isError(value) || typeof value === 'string' ? forLog(value) : value,
    ]),
  )
}

function sort(values: readonly unknown[]): Arguments {
  const sorted: Arguments = { words: [], object: undefined, err: undefined }
  const rest = values.slice(0, runLimits.logLineBytes)
  while (rest.length > 0) {
    const value = rest.shift()
    if (sorted.err === undefined && isError(value)) sorted.err = value
    else if (sorted.object === undefined && isPlain(value)) sorted.object = value
    else if (sorted.words.length > 0) sorted.words.push(' ', value)
    else sorted.words = typeof value === 'string' ? filledIn(value, rest) : [value]
  }
  // an error that has filled a placeholder keeps its stack
  if (!errorIn(sorted.object, sorted.err).length) sorted.err = sorted.words.find(isError)
  return sorted
}

/** A text in parts, with values from the start of `rest` for its placeholders, such as `%s`. */
function filledIn(text: string, rest: unknown[]): unknown[] {
  if (rest.length === 0) return [text]
  const parts = text.slice(0, 2 * runLimits.logLineBytes).split(/(%[sdifjoO%])/)
  // encoded URLs are full of %d and %f, which must not swallow the fields or the error
  const fits = (part: string): boolean =>
    rest.length > 0 && !('dif'.includes(part[1]!) && (isPlain(rest[0]) || isError(rest[0])))
  return parts.map((part, index) =>
    index % 2 === 0 ? part : part === '%%' ? '%' : fits(part) ? rest.shift() : part,
  )
}

function copy({ words, object, err }: Arguments, length: number): Pick<LogLine, 'message' | 'fields'> {
  // a long message must not push a stack out, nor the reverse
  const ofMessage = new ValueCopier(object === undefined && err === undefined ? length : length >> 1)
  const message = (words.length === 0 ? errorIn(object, err) : words)
    .map((word) => (ofMessage.isCut ? '' : wordOf(word, ofMessage)))
    .join('')
  const ofFields = new ValueCopier(length - message.length)
  const error = err === undefined ? undefined : { err: ofFields.value(err) }
  const copied = object && ofFields.value(object)
  const fields = copied === undefined || isPlain(copied) ? copied : { value: copied }
  return {
    message: ofMessage.isCut || ofFields.isCut ? message + cutNote : message,
    fields: (fields ?? error) ? { ...fields, ...error } : null,
  }
}

function wordOf(value: unknown, copier: ValueCopier): string {
  if (isError(value)) return copier.text(describeError(value, { withName: true }))
  if (value === null || (typeof value !== 'object' && typeof value !== 'function'))
    return copier.text(String(value))
  const copied = copier.value(value)
  return typeof copied === 'string' ? copied : JSON.stringify(copied)
}

/** What stands for a missing message. */
function errorIn(object: object | undefined, err: unknown): unknown[] {
  return [err ?? unlessThrown(() => (object as { err?: unknown } | undefined)?.err)].filter(isError)
}

function isPlain(value: unknown): value is object {
  return unlessThrown(() => isPlainObject(value)) === true
}
