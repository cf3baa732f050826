import type { Clock } from '../../../base/ports/ports.ts'
import { parseData } from '../../../base/json/parse-data.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import type { Sealer } from '../../sealing/seal.ts'
import { openSecrets } from '../../sealing/stored-secret.ts'
import { textsOf } from '../../sending/formats/chat-rules.ts'
import { readFormatResult, type OwnMessage } from '../../sending/formats/format-result.ts'
import type { FormatInput, LocalFormats } from '../../sending/formats/own-format.ts'
import { withoutInternalHeaders } from '../../../events/streams/internal-headers.ts'
import { createHide, type Hide } from '../../sending/formats/sent-request.ts'
import { secretText } from '../../signing/secrets.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'
import { formatFailure, noFormat, type FormatFailure } from './format-failure.ts'

/** A request that a format has made for one attempt. */
export interface OwnRequest extends OwnMessage {
  kind: 'request'
  /** The time that the format was given. */
  time: Date
  /** Removes the secrets that it was given from a text. */
  hide: Hide
}

/** Why a format has made no request. */
export type NoRequest = Skipped | FormatFailure

/** With `mayBeNew`, this code doesn't know the event's type, but a newer deployment may. */
interface Skipped {
  kind: 'skipped'
  mayBeNew?: true
}

/** What came of running a format. */
export type FormatOutcome = OwnRequest | NoRequest

/** The attempt that a format runs for. */
export interface FormatCall {
  /** From 1. */
  attempt: number
  /** Default: now. */
  at?: Date | undefined
  /** Only read if the format asks for it, because a signal for each call costs measurable time. */
  readonly signal: AbortSignal
}

export interface FormatParts {
  formats: LocalFormats | undefined
  sealer: Sealer | null
  clock: Pick<Clock, 'date'>
}

/** An event with its `webhook-id`, and whom it is for. */
interface Subject {
  webhook: ClaimedWebhook
  event: StoredEvent
  id: string
}

const skipped: Skipped = { kind: 'skipped' }
const skippedUnknown: Skipped = { kind: 'skipped', mayBeNew: true }

/**
 * Runs the format of a webhook. It never throws or rejects, but it may never end. If the format is synchronous, so is this
 * on Node.
 */
export function runFormat(
  parts: FormatParts,
  subject: Subject,
  call: FormatCall,
): FormatOutcome | Promise<FormatOutcome> {
  const { webhook } = subject
  try {
    const opened = (webhook.opened ??= openSecrets(parts.sealer, webhook))
    if (Array.isArray(opened)) return runWith(parts, subject, call, opened.map(secretText))
    return opened
      .then((all) => runWith(parts, subject, call, (webhook.opened = all).map(secretText)))
      .catch((error: unknown) => formatFailure(error))
  } catch (error) {
    return formatFailure(error)
  }
}

function runWith(
  { formats, clock }: FormatParts,
  subject: Subject,
  call: FormatCall,
  secrets: readonly string[],
): FormatOutcome | Promise<FormatOutcome> {
  const time = call.at ?? clock.date()
  const hide = (subject.webhook.hide ??= createHide(secrets))
  const read = (result: unknown): FormatOutcome => {
    if (result === false) return mayBeNew(formats, subject) ? skippedUnknown : skipped
    const { body, headers, spellings, onAnswer } = readFormatResult(result)
    return { kind: 'request', body, headers, spellings, onAnswer, time, hide }
  }
  try {
    const declared = formats?.(subject.webhook.stream)
    const format = declared?.formats.get(subject.webhook.format)
    if (format === undefined) return noFormat
    const result = format(inputOf(subject, call, time, secrets, declared?.env))
    if (typeof (result as Partial<PromiseLike<unknown>> | undefined)?.then !== 'function') return read(result)
    return Promise.resolve(result)
      .then(read)
      .catch((error: unknown) => formatFailure(error, hide))
  } catch (error) {
    return formatFailure(error, hide)
  }
}

/** A claim only hands out a chat format to code with all its texts, which covers the events that it has seen. */
function mayBeNew(formats: LocalFormats | undefined, { webhook, event }: Subject): boolean {
  const declared = formats?.(webhook.stream)
  const texts = textsOf(declared?.formats.get(webhook.format))
  if (texts === undefined) return declared?.types?.includes(event.type) === false
  return event.offset > (webhook.head ?? 0) && !texts.includes(event.type)
}

/** Everything is a copy, so that a format can't change the request's URL, or what other webhooks get (W9). */
function inputOf(
  { webhook, event, id }: Subject,
  call: FormatCall,
  time: Date,
  secrets: readonly string[],
  env: unknown,
): FormatInput {
  return {
    event: {
      id,
      type: event.type,
      data: parseData(event.dataText),
      dataText: event.dataText,
      key: event.key,
      tenant: event.tenant,
      headers: { ...withoutInternalHeaders(event.headers) },
      publishedAt: new Date(event.publishedAt.getTime()),
      isTest: event.offset < 0,
    },
    webhook: {
      id: webhook.id,
      url: webhook.url,
      stream: webhook.stream,
      tenant: webhook.tenant,
      description: webhook.notes?.description ?? null,
      metadata: { ...webhook.notes?.metadata },
    },
    secret: secrets[0]!,
    secrets: [...secrets],
    attempt: call.attempt,
    time: new Date(time.getTime()),
    env,
    get signal() {
      return call.signal
    },
  }
}
