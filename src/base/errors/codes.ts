/**
 * All error codes of Millrace: the HTTP status, whether the same call can succeed later without a change, and the
 * meaning. docs/reference/errors.md is generated from this table, and a test keeps them in sync.
 */
export const errorCodes = {
  BAD_REQUEST: {
    status: 400,
    retryable: false,
    title: 'The request is malformed.',
  },
  INVALID_INPUT: {
    status: 400,
    retryable: false,
    title: 'A field has an invalid value; `field` names it.',
  },
  INVALID_JSON: { status: 400, retryable: false, title: 'The text is not valid JSON.' },
  JSON_TOO_DEEP: { status: 400, retryable: false, title: 'The JSON is nested deeper than 512 levels.' },
  EVENT_INVALID: {
    status: 422,
    retryable: false,
    title: 'The data of an event does not match the schema of its type; `path` says where.',
  },
  INVALID_NAME: { status: 400, retryable: false, title: 'The name is not allowed.' },
  TARGET_FORBIDDEN: { status: 400, retryable: false, title: 'This webhook URL is not allowed.' },
  OFFSET_AHEAD: {
    status: 400,
    retryable: false,
    title: 'The offset is beyond the last one of this database.',
  },
  UNAUTHORIZED: { status: 401, retryable: false, title: 'The request has no valid API key.' },
  WEBHOOK_INVALID: {
    status: 401,
    retryable: false,
    title: 'The webhook is not authentic, or too old; `details.reason` says why.',
  },
  FORBIDDEN: { status: 403, retryable: false, title: 'The API key does not allow this.' },
  NOT_FOUND: { status: 404, retryable: false, title: 'The resource does not exist.' },
  ENDPOINT_NOT_FOUND: {
    status: 404,
    retryable: false,
    title: 'The queue of a bus service does not exist, or is not bound to the messages it handles.',
  },
  METHOD_NOT_ALLOWED: { status: 405, retryable: false, title: 'This address does not support the method.' },
  CONFLICT: { status: 409, retryable: false, title: 'The state of the resource does not allow this.' },
  IDEMPOTENCY_CONFLICT: {
    status: 409,
    retryable: false,
    title: 'The idempotency key was already used with different content.',
  },
  BODY_TOO_LARGE: {
    status: 413,
    retryable: false,
    title: 'The request body, or the data of an event or message, is over the limit.',
  },
  PAYLOAD_TOO_LARGE: { status: 413, retryable: false, title: 'A notification can have up to 7999 bytes.' },
  UNSUPPORTED_MEDIA_TYPE: {
    status: 415,
    retryable: false,
    title: 'This address does not accept the Content-Type.',
  },
  TOO_MANY_REQUESTS: {
    status: 429,
    retryable: true,
    title: 'Too many requests are waiting: event streams, long polls, claims and locks.',
  },
  ISOLATION_LEVEL: {
    status: 400,
    retryable: false,
    title:
      'Reading a stream, settling a message with a key, and signalling or cancelling a run require READ COMMITTED.',
  },
  TRANSACTION_UNSUPPORTED: {
    status: 400,
    retryable: false,
    title: 'This driver has no interactive transactions.',
  },
  LISTEN_UNSUPPORTED: { status: 400, retryable: false, title: 'This connection cannot LISTEN.' },
  CODEC_FAILED: {
    status: 400,
    retryable: false,
    title: 'The codec of the stream could not encode or decode a value.',
  },
  LEASE_LOST: { status: 409, retryable: false, title: 'The lease has expired, or another worker holds it.' },
  STEP_FAILED: {
    status: 500,
    retryable: false,
    title: 'A step of a job has failed for good. `details.step` is its name, and `cause` what it threw.',
  },
  RUN_FAILED: {
    status: 500,
    retryable: false,
    title: 'The run that `job.result` waited for has failed or was cancelled. `details.state` says which.',
  },
  GIVEN_UP: {
    status: 500,
    retryable: false,
    title: 'A job or a step has thrown `giveUp`, so it is not retried.',
  },
  RETRY_AFTER: {
    status: 503,
    retryable: true,
    title:
      'A job or a step has thrown `retryAfter`. `details.delayMs` or `details.at` says when it is retried.',
  },
  SNOOZED: {
    status: 503,
    retryable: true,
    title:
      'A job or a step has thrown `snooze`. `details.delayMs` or `details.at` says when it starts again.',
  },
  STORE_CLOSED: { status: 503, retryable: false, title: 'The store was closed.' },
  ABORTED: { status: 499, retryable: false, title: 'The caller aborted the call.' },
  NOT_MIGRATED: {
    status: 503,
    retryable: false,
    title: 'The tables are missing or outdated: run `millrace migrate`.',
  },
  MIGRATION_CHANGED: {
    status: 500,
    retryable: false,
    title: 'A migration was changed after it was applied.',
  },
  WRONG_ENVIRONMENT: {
    status: 409,
    retryable: false,
    title:
      'The database belongs to another environment, or is a copy: nothing is claimed, fired or delivered there.',
  },
  PERMISSION_DENIED: {
    status: 500,
    retryable: false,
    title: 'The database role cannot log in, or lacks a grant.',
  },
  DATABASE_UNAVAILABLE: { status: 503, retryable: true, title: 'The database cannot be reached.' },
  DATABASE_BUSY: {
    status: 503,
    retryable: true,
    title: 'The statement failed because of a lock, a deadlock or a conflict.',
  },
  DATABASE_ERROR: { status: 500, retryable: false, title: 'The database rejected a statement.' },
  DATA_FOLDER_IN_USE: {
    status: 409,
    retryable: false,
    title: 'Another process is using the embedded database.',
  },
  SERVER_UNREACHABLE: { status: 503, retryable: true, title: 'The Millrace server does not respond.' },
  INVALID_SETTING: { status: 500, retryable: false, title: 'A setting has an invalid value.' },
  INTERNAL: { status: 500, retryable: false, title: 'An unexpected error. The log has the details.' },
} as const satisfies Record<string, { status: number; retryable: boolean; title: string }>

/** One of the stable codes in {@link errorCodes}. */
export type ErrorCode = keyof typeof errorCodes
