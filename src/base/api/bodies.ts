import { scopes } from './key.ts'
import {
  anyJson,
  body,
  boolean,
  integer,
  list,
  number,
  oneOf,
  orNull,
  text,
  textMap,
  time,
} from './json-schema.ts'
import { dedupeModes } from './message.ts'
import { maxRedriveLimit } from './redrive.ts'

// All request bodies except those of webhooks: the handlers check them, and the OpenAPI document shows them.

export const nothing = body({})

export const offsetBody = body({ offset: integer })
export const saveOffsetBody = body({ offset: integer, 'from?': integer })
export const rebuildBody = body({ 'force?': boolean })

export const eraseBody = body({ offsets: list(integer) })

export const retentionBody = body({
  retention: body({ 'ageMs?': orNull(integer), 'count?': orNull(integer), 'keepUnread?': orNull(boolean) }),
})

export const resumeBody = body({ 'skipWaiting?': boolean })
export const testBody = body({ 'type?': text })
export const signBody = body({ 'offset?': integer, 'type?': text })
export const rotationBody = body({ 'secret?': text, 'overlapMs?': integer })
export const seekBody = body({
  'offset?': integer,
  'time?': time,
  'skipRetries?': boolean,
  'direction?': oneOf('back', 'forward'),
  'dryRun?': boolean,
})
export const deliveryRetryBody = body({ 'early?': boolean })
export const webhookRedriveBody = body({
  'since?': time,
  'until?': time,
  'limit?': { ...integer, minimum: 0, maximum: maxRedriveLimit },
})

export const notificationBody = body({ payload: text })

/** What a message and a run of a job can both have. */
export const messageOptions = {
  'key?': orNull(text),
  'headers?': orNull(textMap),
  'priority?': integer,
  'delayMs?': integer,
  'at?': time,
  'maxAttempts?': integer,
  'leaseMs?': integer,
  'backoff?': body({ 'baseMs?': integer, 'factor?': number, 'maxMs?': integer }),
  'dedupeKey?': orNull(text),
  'dedupeWindowMs?': integer,
  'dedupeMode?': oneOf(...dedupeModes),
  'maxDelayMs?': integer,
}

export const messageBody = body({ data: anyJson, 'type?': orNull(text), ...messageOptions })

/** The fields of a waiting message that can be changed. */
export const messageChangeBody = body({
  'data?': anyJson,
  'type?': orNull(text),
  'headers?': orNull(textMap),
  'priority?': integer,
  'delayMs?': integer,
  'at?': time,
})

export const claimBody = body({
  'limit?': integer,
  'types?': list(text),
  'leaseMs?': integer,
  'waitMs?': integer,
})

const held = { id: integer, lease: text }
export const heldBody = body(held)
export const retryBody = body({ ...held, 'delayMs?': integer, 'error?': text })
export const failBody = body({ ...held, reason: text })

export const redriveBody = body({ 'ids?': list(integer), 'limit?': integer, 'after?': integer })

export const acquireBody = body({ ttlMs: integer, 'waitMs?': integer })
export const renewBody = body({ token: text, ttlMs: integer })
export const releaseBody = body({ token: text })

export const scheduleBody = body({
  target: body({ kind: oneOf('stream', 'queue'), name: text }),
  'cron?': orNull(text),
  'timeZone?': orNull(text),
  'everyMs?': orNull(integer),
  'catchUp?': oneOf('all', 'last', 'none'),
  'type?': orNull(text),
  'key?': orNull(text),
  'tenant?': orNull(text),
  data: anyJson,
  'paused?': boolean,
})

export const keyBody = body({
  name: text,
  scopes: list(oneOf(...scopes)),
  'streams?': orNull(list(text)),
  'streamPrefix?': orNull(text),
  'tenant?': text,
})

export const keyChangeBody = body({ 'streams?': list(text), 'scopes?': list(oneOf(...scopes)) })

/** One of the two. */
export const sessionBody = body({ 'key?': text, 'code?': text })
