import { errorStatuses, retryableCodes, type ErrorCode } from './codes.ts'

const brand = Symbol.for('millrace.error')

/** A value that survives JSON.stringify unchanged. */
export type JsonSafe = string | number | boolean | null | JsonSafe[] | { [key: string]: JsonSafe }

/** Details of a {@link MillraceError}. */
export interface MillraceErrorOptions {
  /**
   * Facts about the failure that can be converted to JSON. API callers see them, so they never contain secrets or
   * payloads.
   */
  details?: { [key: string]: JsonSafe }
  /** The underlying error, for logs only. */
  cause?: unknown
}

/** The only error class of Millrace. Branch on `code`, never on the message. */
export class MillraceError extends Error {
  override readonly name = 'MillraceError'
  /** A stable identifier, see docs/reference/errors.md. */
  readonly code: ErrorCode
  /** The HTTP status of the response. */
  readonly status: number
  /** Whether the same call may succeed later without a change. */
  readonly retryable: boolean
  readonly details: { [key: string]: JsonSafe }

  constructor(code: ErrorCode, message: string, options: MillraceErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.status = errorStatuses[code]
    this.retryable = retryableCodes.includes(code)
    this.details = options.details ?? {}
    Object.defineProperty(this, brand, { value: true })
  }

  /** `instanceof` also accepts the errors of another copy of the package. A subclass only accepts its own. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return (this === MillraceError && isMillraceError(value)) || super[Symbol.hasInstance](value)
  }
}

/** Whether a value is a {@link MillraceError}, even one from another copy of the package. */
export function isMillraceError(value: unknown): value is MillraceError {
  return typeof value === 'object' && value !== null && (value as Record<symbol, unknown>)[brand] === true
}

/** An INVALID_INPUT error that names the invalid field. */
export function invalidInput(field: string, problem: string): MillraceError {
  return new MillraceError('INVALID_INPUT', `${field} ${problem}`, { details: { field } })
}

/** The error for a body, or a part of it, that is over its limit. */
export function tooLarge(field: string, limitBytes: number): MillraceError {
  return new MillraceError('BODY_TOO_LARGE', `${field} is over the limit of ${limitBytes} bytes`, {
    details: { field, limitBytes },
  })
}
