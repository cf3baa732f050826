import type { Ports } from '../../../base/ports/ports.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import type { Cancel } from '../../sending/cancel.ts'
import type { Allowance } from '../limits/allowance.ts'
import { createTokens, sendAuthenticated, type AuthParts, type Tokens } from './authenticate.ts'
import type { AgentDelivery, ClaimedWebhook } from '../claim/claim.ts'
import { formatEvent, genericEvent, type FormattedEvent } from '../../sending/formats/format.ts'
import { chatOf } from '../../sending/formats/chat-rules.ts'
import { contentTypeOf, withoutTaken } from '../../sending/custom-headers.ts'
import type { LocalFormats, StreamFormats } from '../../sending/formats/own-format.ts'
import { runFormat, type FormatCall, type FormatOutcome, type OwnRequest } from './run-format.ts'
import { failedLocally } from '../../sending/local-failure.ts'
import { sentIds } from '../../signing/message-id.ts'
import { opaqueNumbers } from '../../signing/opaque-numbers.ts'
import { createSigners } from './signers.ts'
import { sendTraced } from './traced-send.ts'
import { decideOutcome, type Outcome } from './retry-policy.ts'
import { hasCredentials } from '../../sealing/credential-headers.ts'
import type { Sealer } from '../../sealing/seal.ts'
import { brokenAttempt } from '../../sending/send-error.ts'
import type { Sender, SendFailure, SendRequest, SendResult } from '../../sending/sender.ts'
import { withSentRequest } from '../../sending/formats/sent-request.ts'
import type { CreateSigner, Signer } from '../../signing/sign.ts'

/** Makes delivery attempts and decides what follows from them. */
export interface Delivery {
  /**
   * Makes one attempt to deliver an event to a webhook. It is signed for the time `at`; default: now. Requests beyond the
   * first count against `allowance`.
   */
  attempt(
    webhook: ClaimedWebhook,
    event: OutgoingEvent,
    cancel: Cancel,
    at?: Date,
    allowance?: Pick<Allowance, 'low' | 'spend'>,
  ): Promise<SendResult>
  /** @internal Runs a format of the app: see {@link runFormat}. */
  format?(
    webhook: ClaimedWebhook,
    event: StoredEvent,
    call: FormatCall,
  ): FormatOutcome | Promise<FormatOutcome>
  /** @internal What this process declares for a stream; undefined: no formats. */
  formatsOf?(stream: string): StreamFormats | undefined
  /** Sends an agent a message that isn't an event, with the same headers and signature. */
  tell(agent: Addressee, message: AgentMessage, cancel: Cancel, at?: Date): Promise<SendResult>
  /** @param attempt the number of the attempt, from 1 */
  judge(webhook: ClaimedWebhook, event: OutgoingEvent, attempt: number, result: SendResult): Outcome
}

/** An event to send. */
export interface OutgoingEvent extends StoredEvent {
  /** @internal For a format of the app: what it has made of the event. That is signed for its own time. */
  request?: OwnRequest
  /** @internal Above 0 after an early try: the time until its attempt is planned. */
  plannedInMs?: number
  /** @internal The endpoint has lately taken a retry. */
  takesRefused?: boolean
}

/** The recipient of a request. */
export type Addressee = Pick<
  ClaimedWebhook,
  'id' | 'url' | 'headers' | 'headerPrefix' | 'timeoutMs' | 'secrets' | 'signature' | 'opened' | 'signer'
>

/** Messages to agents that aren't events. Source: MCP Events (SEP-3415), "Non-event webhook bodies". */
export type AgentMessage =
  | { type: 'verification'; challenge: string }
  /** Events are missing. The cursor is 0, so all that are left come after it. */
  | { type: 'gap'; cursor: string }

/** The options of {@link createDelivery}. */
export interface DeliveryOptions {
  sender: Sender
  createSigner: CreateSigner
  /** Decrypts the secrets; null if there is no master key, so that only unencrypted ones can be used. */
  sealer: Sealer | null
  /** The app's formats. Default: none. */
  formats?: LocalFormats | undefined
  /** Where OAuth 2 tokens are kept. Default: a place of its own. */
  tokens?: Tokens
  ports: Pick<Ports, 'clock' | 'random'>
  /** Called with every attempt and its outcome, for logs and metrics. */
  onAttempt?: (report: AttemptReport) => void
}

/** One attempt and its outcome. */
export interface AttemptReport {
  webhook: ClaimedWebhook
  event: StoredEvent
  /** From 1. */
  attempt: number
  result: SendResult
  outcome: Outcome
}

/**
 * Turns an event into a delivery attempt: formats and signs it (in a built-in format, the id and the body are the same
 * bytes every time, W2), sends it, and decides what follows by the webhook's retry schedule.
 */
export function createDelivery(options: DeliveryOptions): (installationId: string) => Delivery {
  const { sender, ports } = options
  const format = createFormat()
  const signerOf = createSigners(options.createSigner, options.sealer)
  const authParts = { tokens: createTokens(), ...options, clock: ports.clock }
  const formatParts = { formats: options.formats, sealer: options.sealer, clock: ports.clock }

  /** On Node, opening secrets and signing are synchronous: promises for thousands a second cost measurable time. */
  function signAndSend(signer: Signer, webhook: Addressee, message: Message): Promise<SendResult> {
    const made = signer.sign(message.id, message.timestamp, message.formatted.body)
    if (typeof made === 'string') return post(webhook, message, made)
    return made.then((signature) => post(webhook, message, signature))
  }

  function post(webhook: Addressee, message: Message, signature: string): Promise<SendResult> {
    const request = toRequest(webhook, message, signature)
    const { hide } = message.formatted
    const sending = sender.send(request)
    return hide === undefined
      ? sending
      : sending.then((result) => withSentRequest(result, request, webhook.headers, hide))
  }

  async function openAndSend(
    signer: Promise<Signer>,
    webhook: Addressee,
    message: Message,
  ): Promise<SendResult> {
    const opened = await signer.catch(() => null)
    return opened === null ? unreadable : signAndSend(opened, webhook, message)
  }

  function send(
    to: Addressee,
    id: string,
    formatted: FormattedEvent,
    cancel: Cancel,
    at?: Date,
  ): Promise<SendResult> {
    const timestamp = Math.floor((at ?? ports.clock.date()).getTime() / 1000)
    const message = { id, timestamp, formatted, cancel }
    const signer = (to.signer ??= signerOf(to))
    return signer instanceof Promise ? openAndSend(signer, to, message) : signAndSend(signer, to, message)
  }

  /** The standard headers sign the format's body, and its own id and timestamp if it has any (W9). */
  function sendOwn(
    webhook: ClaimedWebhook,
    event: StoredEvent,
    id: string,
    request: OwnRequest,
    cancel: Cancel,
  ): Promise<SendResult> {
    const { headers, spellings, body, time, hide } = request
    const { 'webhook-id': ownId = id, 'webhook-timestamp': seconds } = headers
    const at = seconds === undefined ? time : new Date(Number(seconds) * 1000)
    const own = withoutTaken(headers, webhook.headers)
    const keepsHeaders = request.onAnswer !== undefined
    const formatted = {
      contentType: 'application/json',
      headers: {},
      body,
      own,
      hide,
      spellings,
      keepsHeaders,
    }
    return sendTraced(webhook, event, formatted, (made) => send(webhook, ownId, made, cancel, at))
  }

  function tell(agent: Addressee, message: AgentMessage, cancel: Cancel, at?: Date): Promise<SendResult> {
    const id = `msg_${message.type}_${crypto.randomUUID()}`
    const body = JSON.stringify(message)
    return send(agent, id, { contentType: 'application/json', headers: {}, body }, cancel, at)
  }

  return (installationId) => {
    const idOf = sentIds(installationId)
    return withCredentials(authParts, {
      attempt(webhook, event, cancel, at) {
        try {
          const { agent } = webhook
          const id = idOf(event, webhook.format1Through, agent === null ? null : webhook.id)
          if (event.request !== undefined) return sendOwn(webhook, event, id, event.request, cancel)
          const formatted = format(webhook, event, id)
          const deliver = (): Promise<SendResult> =>
            sendTraced(webhook, event, formatted, (made) => send(webhook, id, made, cancel, at))
          if (agent?.lost !== true) return deliver()
          // only once, whatever it answers: not every agent knows this message
          agent.lost = false
          return tell(webhook, { type: 'gap', cursor: '0' }, cancel, at).then((told) => {
            if (!failedLocally(told)) return deliver()
            agent.lost = true
            return told
          })
        } catch (error) {
          return Promise.reject(error)
        }
      },
      format: (webhook, event, call) =>
        runFormat(formatParts, { webhook, event, id: idOf(event, webhook.format1Through, null) }, call),
      formatsOf: (stream) => options.formats?.(stream),
      tell,
      judge(webhook, event, attempt, result) {
        const outcome = decideOutcome({
          result,
          chat: chatOf(options.formats, webhook),
          attempt,
          plannedInMs: event.plannedInMs,
          takesRefused: event.takesRefused,
          maxAttempts: webhook.maxAttempts,
          scheduleMs: webhook.scheduleMs ?? undefined,
          jitterPercent: webhook.jitterPercent,
          giveUpOn: webhook.giveUpOn,
          mayDisable: webhook.disableAfterMs !== null,
          random: ports.random,
          now: ports.clock.date,
          agent: webhook.agent !== null,
        })
        options.onAttempt?.({ webhook, event, attempt, result, outcome })
        return outcome
      },
    })
  }
}

/** Credentials become headers of the webhook, which the headers of an event can't replace. */
function withCredentials(parts: AuthParts, delivery: Delivery): Delivery {
  return {
    ...delivery,
    attempt(webhook, event, cancel, at, allowance) {
      if (webhook.credentials === undefined && !hasCredentials(webhook.headers))
        return delivery.attempt(webhook, event, cancel, at)
      const send = (
        headers: Record<string, string>,
        timeoutMs: number,
        url = webhook.url,
      ): Promise<SendResult> => {
        const target = chatOf(delivery.formatsOf, webhook)?.target?.(url) ?? url
        const to = { ...webhook, url: target, headers: { ...webhook.headers, ...headers }, timeoutMs }
        const result = delivery.attempt(to, event, cancel, at)
        webhook.signer = to.signer
        return result
      }
      return sendAuthenticated(parts, { webhook, cancel, allowance, send }).catch(brokenAttempt)
    },
  }
}

/** A message before it is signed. */
interface Message {
  id: string
  /** Seconds. */
  timestamp: number
  formatted: FormattedEvent
  cancel: Cancel
}

function toRequest(webhook: Addressee, message: Message, signature: string): SendRequest & { body: string } {
  const { url, timeoutMs, headerPrefix } = webhook
  const { id, timestamp, formatted, cancel } = message
  const headers = {
    ...webhook.headers,
    ...formatted.headers,
    'content-type': contentTypeOf(formatted.contentType, webhook.headers),
    'webhook-id': id,
    'webhook-timestamp': String(timestamp),
    'webhook-signature': signature,
    ...(headerPrefix !== null && {
      [`${headerPrefix}-id`]: id,
      [`${headerPrefix}-timestamp`]: String(timestamp),
      [`${headerPrefix}-signature`]: signature,
    }),
    ...formatted.own,
  }
  const { body, spellings, keepsHeaders } = formatted
  return { url, headers, spellings, keepsHeaders, body, timeoutMs, cancel }
}

function createFormat() {
  const isoOf = createIsoText()
  return (webhook: ClaimedWebhook, event: StoredEvent, id: string): FormattedEvent =>
    formatEvent(webhook.format, {
      id,
      type: event.type,
      key: event.key,
      // customers don't need to see their own id
      tenant: webhook.tenant === null ? event.tenant : null,
      dataText: event.dataText,
      publishedAt: isoOf(event.publishedAt),
      streamName: webhook.stream,
      ...(webhook.agent !== null && {
        agent: { event: webhook.agent.event ?? genericEvent, offset: shownTo(webhook.agent, event.offset) },
      }),
    })
}

/** Returns the offset as the agent sees it. Test events have none. */
function shownTo({ numbers }: AgentDelivery, offset: number): number {
  return numbers === null || offset < 0 ? offset : opaqueNumbers(numbers).hide(offset)
}

/**
 * Events that were published together share a time, and each goes to many webhooks: the text is made once for all.
 */
function createIsoText(): (time: Date) => string {
  let lastMs = NaN
  let lastText = ''
  return (time) => {
    const ms = time.getTime()
    if (ms !== lastMs) [lastMs, lastText] = [ms, time.toISOString()]
    return lastText
  }
}

const unreadable: SendFailure = {
  kind: 'error',
  reason: 'protocol',
  message:
    'the signing secret cannot be decrypted: check that MILLRACE_ENCRYPTION_KEY is the key it was encrypted with',
  durationMs: 0,
}
