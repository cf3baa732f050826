/**
 * All error codes of Millrace, and the HTTP status of each. docs/reference/errors.md is generated from this file and
 * code-titles.ts, and a test keeps them in sync.
 */
export const errorStatuses = {
  BAD_REQUEST: 400,
  INVALID_INPUT: 400,
  INVALID_JSON: 400,
  JSON_TOO_DEEP: 400,
  EVENT_INVALID: 422,
  INVALID_NAME: 400,
  TARGET_FORBIDDEN: 400,
  OFFSET_AHEAD: 400,
  UNAUTHORIZED: 401,
  WEBHOOK_INVALID: 401,
  FORBIDDEN: 403,
  NOT_FOUND: 404,
  ENDPOINT_NOT_FOUND: 404,
  METHOD_NOT_ALLOWED: 405,
  CONFLICT: 409,
  IDEMPOTENCY_CONFLICT: 409,
  BODY_TOO_LARGE: 413,
  PAYLOAD_TOO_LARGE: 413,
  UNSUPPORTED_MEDIA_TYPE: 415,
  TOO_MANY_REQUESTS: 429,
  ISOLATION_LEVEL: 400,
  TRANSACTION_UNSUPPORTED: 400,
  LISTEN_UNSUPPORTED: 400,
  CODEC_FAILED: 400,
  LEASE_LOST: 409,
  STEP_FAILED: 500,
  RUN_FAILED: 500,
  GIVEN_UP: 500,
  RETRY_AFTER: 503,
  SNOOZED: 503,
  STORE_CLOSED: 503,
  ABORTED: 499,
  NOT_MIGRATED: 503,
  MIGRATION_CHANGED: 500,
  WRONG_ENVIRONMENT: 409,
  PERMISSION_DENIED: 500,
  DATABASE_UNAVAILABLE: 503,
  DATABASE_BUSY: 503,
  DATABASE_ERROR: 500,
  DATA_FOLDER_IN_USE: 409,
  SERVER_UNREACHABLE: 503,
  INVALID_SETTING: 500,
  INTERNAL: 500,
} as const

/** One of the stable codes in {@link errorStatuses}. */
export type ErrorCode = keyof typeof errorStatuses

/** After these, the same call can succeed later without a change. */
export const retryableCodes: readonly ErrorCode[] = [
  'TOO_MANY_REQUESTS',
  'RETRY_AFTER',
  'SNOOZED',
  'DATABASE_UNAVAILABLE',
  'DATABASE_BUSY',
  'SERVER_UNREACHABLE',
]
