import type { OpenWork } from '../../support/open-work.ts'

/**
 * What happened in a run, such as its clients, receivers and workers saw it. Times are milliseconds of one clock;
 * events and messages are named by the number that their data carries.
 */
export interface History {
  /** Events that the API has acknowledged. */
  published: PublishedEvent[]
  readers: Reader[]
  webhooks: WebhookFacts[]
  attempts: Attempt[]
  /** Events of webhooks that ended as dead letters. */
  deadEvents: { webhook: string; event: number }[]
  /** What Millrace has said about events at webhooks, oldest first. At the end, it is asked about all of them. */
  deliveriesSeen: DeliverySeen[]
  /** The processes of the last release, which write no receipts. */
  earlierSenders: string[]
  /** Up to where each webhook was through with its stream, asked again and again. */
  positions: { webhook: string; offset: number }[]
  /** The webhooks that the backlog lacked, each time it was checked. */
  backlogChecks: string[][]
  /** From then on, what was broken on purpose was well again. */
  healedAt: number
  /** Messages that the API has acknowledged. */
  sent: { message: number; key: string | null }[]
  claims: Claim[]
  settles: Settle[]
  jobs: Job[]
  deadMessages: { message: number; reason: string }[]
  transactions: TransactionFacts[]
  locks: LockHold[]
  failures: Failure[]
  /** Calls that were answered with an error that no repetition helps, though nothing was wrong with them. */
  refusals: { call: string; code: string }[]
  silences: Silence[]
}

export interface PublishedEvent {
  event: number
  stream: string
  key: string | null
  offset: number
}

/** Somebody who followed a stream from its start, and what it got, in that order. */
export interface Reader {
  reader: string
  stream: string
  seen: { event: number; offset: number }[]
}

export interface WebhookFacts {
  webhook: string
  stream: string
  ordering: 'stream' | 'key'
  maxAttempts: number
  /** It, or these keys of it, answered nothing but errors until `healedAt`. */
  broken: 'all' | readonly string[]
  /** Whether its answers come long before its time-out, so that the sender has certainly seen them. */
  answersInTime: boolean
  /** Its URL is changed, and its events are resent. So it goes back, and repeats events. */
  isChanged: boolean
}

/** One request to a webhook, as its receiver saw it. */
export interface Attempt {
  webhook: string
  event: number
  url: string
  /** The `webhook-id`. */
  id: string
  /** A digest of the body. */
  body: string
  /** Whether the signature fits. */
  genuine: boolean
  /** The process that sent it. */
  sender: string
  /** When its sender signed it, to the second: the `webhook-timestamp`. */
  signed: number
  begun: number
  /** When the answer was out; Infinity: there was none. */
  ended: number
  ok: boolean
  /** 0: there was no answer. */
  status: number
}

/** An event at a webhook, as Millrace has shown it. */
export interface DeliverySeen {
  webhook: string
  offset: number
  isDelivered: boolean
  /** A retry of the event was acknowledged right after this. */
  isResent: boolean
  receipts: { url: string; status: number }[]
}

/** A worker was given a message. */
export interface Claim {
  message: number
  lease: string
  attempt: number
  /** When the worker asked for messages. */
  asked: number
  /** When it got the answer. */
  from: number
  /** The lease certainly lasts until then. */
  until: number
}

export interface Settle {
  message: number
  lease: string
  action: 'ack' | 'fail' | 'retry' | 'return'
  begun: number
  ended: number
  /** What was answered; null: no answer came. */
  held: boolean | null
}

/** One request to the target of a queue, as the target saw it. */
export interface Job extends Pick<Attempt, 'sender' | 'begun' | 'ended' | 'ok'> {
  message: number
}

/** What was written together, and what of it is there. */
export interface TransactionFacts {
  number: number
  row: boolean
  event: boolean
  message: boolean
}

/** Somebody certainly had the lock in this time. */
export interface LockHold {
  holder: string
  fence: number
  from: number
  until: number
}

/** Something was killed or stopped, and worked again from `until` on. */
export interface Failure {
  /** The name of the process, `postgres`, or `machine` when that stood still for all. */
  what: string
  /** Cut off: one of its statements has failed. */
  how: 'killed' | 'frozen' | 'cut off' | 'ended by itself'
  from: number
  until: number
}

/** The time after the last write of a short round. */
export interface Silence {
  round: number
  /** How long work may be due before it is taken. */
  withinMs: number
  /** What was open, each time the database was asked. */
  looks: { at: number; open: OpenWork[] }[]
}

/** A promise of docs/reference/guarantees.md that was broken. */
export interface Violation {
  guarantee: string
  what: string
}

/** One in which nothing has happened yet. */
export function emptyHistory(): History {
  return {
    published: [],
    readers: [],
    webhooks: [],
    attempts: [],
    deadEvents: [],
    deliveriesSeen: [],
    earlierSenders: [],
    positions: [],
    backlogChecks: [],
    healedAt: Infinity,
    sent: [],
    claims: [],
    settles: [],
    jobs: [],
    deadMessages: [],
    transactions: [],
    locks: [],
    failures: [],
    refusals: [],
    silences: [],
  }
}
