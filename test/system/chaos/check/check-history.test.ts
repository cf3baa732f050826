import { describe, expect, it } from 'vitest'
import type {
  Attempt,
  Claim,
  DeliverySeen,
  Failure,
  History,
  PublishedEvent,
  Settle,
  WebhookFacts,
} from '../history.ts'
import { checkHistory } from './check-history.ts'

const event = (number: number, key: string | null = 'a'): PublishedEvent => ({
  event: number,
  stream: 'orders',
  key,
  offset: number * 10,
})

/** A delivery that takes 5 ms from `begun` on. */
const attempt = (number: number, begun: number, more: Partial<Attempt> = {}): Attempt => ({
  webhook: 'hook',
  event: number,
  url: 'old',
  id: `evt_${number}`,
  body: `body of ${number}`,
  genuine: true,
  sender: 'forwarder 1',
  signed: begun,
  begun,
  ended: begun + 5,
  ok: true,
  status: 200,
  ...more,
})

const webhook = (more: Partial<WebhookFacts> = {}): WebhookFacts => ({
  webhook: 'hook',
  stream: 'orders',
  ordering: 'key',
  maxAttempts: 3,
  broken: [],
  answersInTime: true,
  isChanged: false,
  ...more,
})

/** A delivered event, with a receipt of 200 from each of the URLs. */
const delivered = (number: number, urls = ['old'], more: Partial<DeliverySeen> = {}): DeliverySeen => ({
  webhook: 'hook',
  offset: number * 10,
  isDelivered: true,
  isResent: false,
  receipts: urls.map((url) => ({ url, status: 200 })),
  ...more,
})

/** The first event is sent again after a change of the URL, and ends with receipts from these. */
const resent = (...urls: string[]): Partial<History> => ({
  webhooks: [webhook({ isChanged: true })],
  attempts: [attempt(1, 0), attempt(2, 10), attempt(1, 20, { url: 'new' })],
  deliveriesSeen: [delivered(1, ['old'], { isResent: true }), delivered(1, urls), delivered(2)],
})

const failed = { ok: false, status: 500 }
const failure = (what: string, from: number, until: number, how: Failure['how'] = 'killed'): Failure => ({
  ...{ what, how, from, until },
})

const claim = (message: number, attempt: number, from: number): Claim => ({
  ...{ message, attempt, asked: from, from, lease: `${message}/${attempt}`, until: from + 100 },
})
const settle = (message: number, attempt: number, begun: number, more: Partial<Settle> = {}): Settle => ({
  ...{ message, lease: `${message}/${attempt}`, action: 'ack', begun, ended: begun + 1, held: true },
  ...more,
})

/** Two events and two messages, all of which went well. */
function historyWith(more: Partial<History> = {}): History {
  return {
    published: [event(1), event(2)],
    jobs: [],
    readers: [
      {
        reader: 'reader',
        stream: 'orders',
        seen: [
          { event: 1, offset: 10 },
          { event: 2, offset: 20 },
        ],
      },
    ],
    webhooks: [webhook()],
    attempts: [attempt(1, 0), attempt(2, 10)],
    deadEvents: [],
    deliveriesSeen: [delivered(1), delivered(2)],
    earlierSenders: [],
    positions: [
      { webhook: 'hook', offset: 10 },
      { webhook: 'hook', offset: 20 },
    ],
    backlogChecks: [[]],
    healedAt: 1_000,
    sent: [
      { message: 1, key: 'a' },
      { message: 2, key: 'a' },
    ],
    claims: [claim(1, 1, 0), claim(2, 1, 20)],
    settles: [settle(1, 1, 10), settle(2, 1, 30)],
    deadMessages: [],
    transactions: [
      { number: 1, row: true, event: true, message: true },
      { number: 2, row: false, event: false, message: false },
    ],
    locks: [
      { holder: 'x', fence: 1, from: 0, until: 10 },
      { holder: 'y', fence: 2, from: 11, until: 20 },
    ],
    failures: [],
    refusals: [],
    silences: [],
    ...more,
  }
}

const reader = (...offsets: number[]): Partial<History> => ({
  readers: [
    {
      reader: 'reader',
      stream: 'orders',
      seen: offsets.map((offset) => ({ event: offset / 10, offset })),
    },
  ],
})

/** A silence with one message, and a look every second: `d` if it is due, `-` if it is taken or waits, `.` if it is gone. */
const silence = (states: string): Partial<History> => ({
  silences: [
    {
      round: 1,
      withinMs: 2_000,
      looks: [...states].map((state, second) => ({
        at: second * 1_000,
        open: state === '.' ? [] : [{ what: 'message 1', isDue: state === 'd' }],
      })),
    },
  ],
})

describe('a history that keeps every promise', () => {
  it.each<[string, Partial<History>]>([
    ['with nothing unusual', {}],
    ['with work that is due twice in a silence, and taken in time', silence('ddd--ddd-.')],
    ['with a retry in its place', { attempts: [attempt(1, 0, failed), attempt(1, 10), attempt(2, 20)] }],
    [
      'with a dead letter, and what follows it',
      {
        attempts: [0, 10, 20].map((at) => attempt(1, at, failed)).concat(attempt(2, 30)),
        deadEvents: [{ webhook: 'hook', event: 1 }],
        deliveriesSeen: [delivered(2)],
      },
    ],
    ['with a resend to a new URL, and both receipts', resent('old', 'new')],
    [
      'with no receipt for what the last release has delivered',
      { deliveriesSeen: [delivered(1, []), delivered(2, [])], earlierSenders: ['forwarder 1'] },
    ],
    [
      'with a repeat, after its sender was killed',
      { attempts: [attempt(1, 0), attempt(1, 9), attempt(2, 20)], failures: [failure('forwarder 1', 7, 8)] },
    ],
    [
      'with a repeat, after the database was away',
      { attempts: [attempt(1, 0), attempt(1, 9), attempt(2, 20)], failures: [failure('postgres', -50, -10)] },
    ],
    [
      'with a repeat that was on its way when its sender was stopped',
      {
        attempts: [attempt(1, 0), attempt(1, 60, { sender: 'forwarder 2', signed: -110 }), attempt(2, 90)],
        failures: [failure('forwarder 2', -100, 50, 'frozen')],
      },
    ],
    [
      'with a repeat of what was on its way when its sender was stopped',
      {
        attempts: [attempt(1, 60, { signed: -110 }), attempt(1, 80), attempt(2, 90)],
        failures: [failure('forwarder 1', -100, 50, 'frozen')],
      },
    ],
    [
      'with another key that goes first',
      { published: [event(1), event(2, 'b')], attempts: [attempt(2, 0), attempt(1, 10)] },
    ],
    ['with an ack whose answer was lost', { settles: [settle(1, 1, 10, { held: null }), settle(2, 1, 30)] }],
    [
      'with a message that was claimed again after the database had crashed',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 5), claim(2, 1, 20)],
        settles: [settle(1, 2, 10), settle(2, 1, 30)],
        failures: [failure('postgres', 1, 4)],
      },
    ],
    [
      'with a message whose claim was answered just after the crash that forgot it',
      {
        claims: [{ ...claim(1, 1, 3), asked: 0 }, claim(1, 2, 5), claim(2, 1, 20)],
        settles: [settle(1, 2, 10), settle(2, 1, 30)],
        failures: [failure('postgres', 1, 4)],
      },
    ],
    [
      'with a claim that the server still answered while it was being killed',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 153), claim(2, 1, 300)],
        settles: [settle(1, 1, 160), settle(2, 1, 310)],
        failures: [failure('postgres', 152, 155)],
      },
    ],
    [
      'with a late ack that counts, because the server forgot the next claim in a crash',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 150), claim(2, 1, 300)],
        settles: [settle(1, 1, 160), settle(2, 1, 310)],
        failures: [failure('postgres', 152, 155)],
      },
    ],
    [
      'with a message that came back from a dead worker, whose late ack did not count',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 150), claim(2, 1, 170)],
        settles: [settle(1, 2, 160), settle(1, 1, 165, { held: false }), settle(2, 1, 180)],
      },
    ],
  ])('%s', (_, history) => {
    expect(checkHistory(historyWith(history))).toEqual([])
  })
})

describe('a history is refused', () => {
  it.each<[string, string, Partial<History>]>([
    ['S1', 'with an event that a reader never got', reader(10)],
    ['S1', 'with an event that a reader got twice', reader(10, 10, 20)],
    ['S1', 'with events in the wrong order', reader(20, 10)],
    ['S1', 'with a reader that got nothing', reader()],
    [
      'W1',
      'with an event that was never delivered',
      { attempts: [attempt(1, 0)], deliveriesSeen: [delivered(1)] },
    ],
    [
      'W1',
      'with an event that was only ever refused',
      { attempts: [attempt(1, 0), attempt(2, 9, failed)], deliveriesSeen: [delivered(1)] },
    ],
    [
      'W1',
      'with an event that is sent again after its success, though nothing had failed',
      { attempts: [attempt(1, 0, failed), attempt(1, 10), attempt(1, 75), attempt(2, 90)] },
    ],
    [
      'W1',
      'with a repeat after another process was killed',
      { attempts: [attempt(1, 0), attempt(1, 9), attempt(2, 20)], failures: [failure('forwarder 2', 7, 8)] },
    ],
    [
      'W2',
      'with another body on the second attempt',
      { attempts: [attempt(1, 0, failed), attempt(1, 10, { body: 'other' }), attempt(2, 20)] },
    ],
    [
      'W2',
      'with another id on the second attempt',
      { attempts: [attempt(1, 0, failed), attempt(1, 10, { id: 'other' }), attempt(2, 20)] },
    ],
    ['W2', 'with one id for two events', { attempts: [attempt(1, 0), attempt(2, 10, { id: 'evt_1' })] }],
    ['W2', 'with a wrong signature', { attempts: [attempt(1, 0), attempt(2, 10, { genuine: false })] }],
    ['W3', 'with an event sent before the one in front of it', { attempts: [attempt(2, 0), attempt(1, 10)] }],
    [
      'W3',
      'with an event sent while the one in front of it is still being retried',
      { attempts: [attempt(1, 0, failed), attempt(2, 10), attempt(1, 20)] },
    ],
    [
      'W3',
      'with another key sent first, where the whole stream is in order',
      {
        published: [event(1), event(2, 'b')],
        webhooks: [webhook({ ordering: 'stream' })],
        attempts: [attempt(2, 0), attempt(1, 10)],
      },
    ],
    [
      'W4',
      'with a key that had to wait for a broken one',
      {
        published: [event(1), event(2, 'b')],
        webhooks: [webhook({ broken: ['a'] })],
        attempts: [attempt(1, 2_000), attempt(2, 2_010)],
      },
    ],
    [
      'W5',
      'with an event sent on a lease that was lost while the sender stood still',
      {
        attempts: [attempt(1, 0), attempt(1, 60, { sender: 'forwarder 2' }), attempt(2, 90)],
        failures: [failure('forwarder 2', -100, 50, 'frozen')],
      },
    ],
    [
      'W5',
      'with a webhook that goes back',
      {
        positions: [
          { webhook: 'hook', offset: 20 },
          { webhook: 'hook', offset: 10 },
        ],
      },
    ],
    ['W5', 'with a delivered event among the dead', { deadEvents: [{ webhook: 'hook', event: 1 }] }],
    [
      'W26',
      'with a delivered event that has no receipt',
      { deliveriesSeen: [delivered(1), delivered(2, [])] },
    ],
    [
      'W26',
      'with a receipt that came after its event counted as delivered',
      { deliveriesSeen: [delivered(1, []), delivered(1), delivered(2)] },
    ],
    [
      'W26',
      'with no receipt, though only another process is of the last release',
      { deliveriesSeen: [delivered(1), delivered(2, [])], earlierSenders: ['forwarder 2'] },
    ],
    ['W26', 'with an event that has arrived, and is never shown', { deliveriesSeen: [delivered(1)] }],
    [
      'W26',
      'with a receipt of a URL that got nothing',
      { deliveriesSeen: [delivered(1), delivered(2, ['new'])] },
    ],
    [
      'W26',
      'with a receipt of another status',
      { attempts: [attempt(1, 0), attempt(2, 10, { status: 201 })] },
    ],
    [
      'W26',
      'with a receipt of a URL that only refused the event',
      { attempts: [attempt(1, 0, failed), attempt(1, 10, { url: 'new' }), attempt(2, 20)] },
    ],
    ['W26', 'with an old receipt that shows the new URL', resent('new', 'new')],
    ['W26', 'with a resend that adds no receipt', resent('old')],
    [
      'Q1',
      'with a message finished twice',
      { settles: [settle(1, 1, 10), settle(1, 1, 11), settle(2, 1, 30)] },
    ],
    [
      'Q1',
      'with a message at two workers',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 5), claim(2, 1, 20)],
        settles: [settle(1, 2, 10), settle(2, 1, 30)],
      },
    ],
    ['Q1', 'with two messages of a key at two workers', { claims: [claim(1, 1, 0), claim(2, 1, 5)] }],
    [
      'Q1',
      'with a stale ack that counts',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 150), claim(2, 1, 300)],
        settles: [settle(1, 1, 160), settle(2, 1, 310)],
      },
    ],
    [
      'Q1',
      'with a message that is given out after it was finished',
      {
        claims: [claim(1, 1, 0), claim(1, 2, 50), claim(2, 1, 200)],
        settles: [settle(1, 1, 10), settle(2, 1, 210)],
      },
    ],
    ['Q2', 'with a message that nobody finished', { settles: [settle(1, 1, 10)] }],
    [
      'Q2',
      'with a message that died for no reason',
      { settles: [settle(1, 1, 10)], deadMessages: [{ message: 2, reason: '' }] },
    ],
    [
      'Q3',
      'with half a transaction',
      { transactions: [{ number: 1, row: true, event: true, message: false }] },
    ],
    [
      'Q3',
      'with an event whose transaction was rolled back',
      { transactions: [{ number: 1, row: false, event: true, message: false }] },
    ],
    [
      'Q4',
      'with two holders of a lock',
      {
        locks: [
          { holder: 'x', fence: 1, from: 0, until: 10 },
          { holder: 'y', fence: 2, from: 9, until: 20 },
        ],
      },
    ],
    [
      'Q4',
      'with a fence that is not higher',
      {
        locks: [
          { holder: 'x', fence: 2, from: 0, until: 10 },
          { holder: 'y', fence: 2, from: 11, until: 20 },
        ],
      },
    ],
    ['N6', 'with work that stays due in a silence', silence('-dddd')],
    ['N6', 'with work that is taken too late', silence('dddd-.')],
    ['N6', 'with work that never ends', silence('d----')],
    [
      'errors.md',
      'with an error that says not to try again during an outage',
      { refusals: [{ call: 'publish', code: 'DATABASE_ERROR' }] },
    ],
  ])('by %s %s', (guarantee, _, history) => {
    const violations = checkHistory(historyWith(history))
    expect(violations.map((one) => one.guarantee)).toContain(guarantee)
    expect(new Set(violations.map((one) => one.guarantee)).size).toBe(1)
  })
})

it.for([
  [[1, 2], 10, []],
  [[1, 2], 2, ['message 2 ran beside message 1']],
  [[2, 1], 10, ['message 1 ran after message 2']],
  [[1, 1, 2], 10, ['message 1 ran again, though nothing had failed']],
] as const)('judges the jobs %j of one key, which begin every %i ms', ([messages, gapMs, faults]) => {
  const sent = [1, 2].map((message) => ({ message, key: 'a' }))
  const jobs = messages.map((message, n) => ({ ...attempt(message, n * gapMs), message }))
  expect(checkHistory(historyWith({ sent, jobs, claims: [], settles: [] })).map(({ what }) => what)).toEqual(
    faults,
  )
})
