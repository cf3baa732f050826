import type { ErrorCode } from './codes.ts'

/** What each code means. It is apart from codes.ts, because browsers load that with the client. */
export const errorTitles: Record<ErrorCode, string> = {
  BAD_REQUEST: 'The request is malformed.',
  INVALID_INPUT: 'A field has an invalid value; `field` names it.',
  INVALID_JSON: 'The text is not valid JSON.',
  JSON_TOO_DEEP: 'The JSON is nested deeper than 512 levels.',
  EVENT_INVALID: 'The data of an event does not match the schema of its type; `path` says where.',
  INVALID_NAME: 'The name is not allowed.',
  TARGET_FORBIDDEN: 'This webhook URL is not allowed.',
  OFFSET_AHEAD: 'The offset is beyond the last one of this database.',
  UNAUTHORIZED: 'The request has no valid API key, token or portal link.',
  WEBHOOK_INVALID: 'The webhook is not authentic, or too old; `details.reason` says why.',
  FORBIDDEN: 'The API key does not allow this.',
  NOT_FOUND: 'The resource does not exist.',
  ENDPOINT_NOT_FOUND:
    'The queue of a bus service does not exist, or is not bound to the messages it handles.',
  METHOD_NOT_ALLOWED: 'This address does not support the method.',
  CONFLICT: 'The state of the resource does not allow this.',
  IDEMPOTENCY_CONFLICT: 'The idempotency key was already used with different content.',
  BODY_TOO_LARGE: 'The request body, or the data of an event or message, is over the limit.',
  PAYLOAD_TOO_LARGE: 'A notification can have up to 7999 bytes.',
  UNSUPPORTED_MEDIA_TYPE: 'This address does not accept the Content-Type.',
  TOO_MANY_REQUESTS: 'Too many requests are waiting: event streams, long polls, claims and locks.',
  ISOLATION_LEVEL:
    'Reading a stream, settling a message with a key, and signalling or cancelling a run require READ COMMITTED.',
  TRANSACTION_UNSUPPORTED: 'This driver has no interactive transactions.',
  LISTEN_UNSUPPORTED: 'This connection cannot LISTEN.',
  CODEC_FAILED: 'The codec of the stream could not encode or decode a value.',
  LEASE_LOST: 'The lease has expired, or another worker holds it.',
  STEP_FAILED: 'A step of a job has failed for good. `details.step` is its name, and `cause` what it threw.',
  RUN_FAILED: 'The run that `job.result` waited for has failed or was cancelled. `details.state` says which.',
  GIVEN_UP: 'A job or a step has thrown `giveUp`, so it is not retried.',
  RETRY_AFTER:
    'A job or a step has thrown `retryAfter`. `details.delayMs` or `details.at` says when it is retried.',
  SNOOZED:
    'A job or a step has thrown `snooze`. `details.delayMs` or `details.at` says when it starts again.',
  STORE_CLOSED: 'The store was closed.',
  ABORTED: 'The caller aborted the call.',
  NOT_MIGRATED: 'The tables are missing or outdated: run `millrace migrate`.',
  MIGRATION_CHANGED: 'A migration was changed after it was applied.',
  WRONG_ENVIRONMENT:
    'The database belongs to another environment, or is a copy: nothing is claimed, fired or delivered there.',
  PERMISSION_DENIED: 'The database role cannot log in, or lacks a grant.',
  DATABASE_UNAVAILABLE: 'The database cannot be reached.',
  DATABASE_BUSY: 'The statement failed because of a lock, a deadlock or a conflict.',
  DATABASE_ERROR: 'The database rejected a statement.',
  DATA_FOLDER_IN_USE: 'Another process is using the embedded database.',
  SERVER_UNREACHABLE: 'The Millrace server does not respond.',
  INVALID_SETTING: 'A setting has an invalid value.',
  INTERNAL: 'An unexpected error. The log has the details.',
}
