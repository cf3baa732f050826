import { cutText } from '../../base/errors/text.ts'
import type { PushReport } from '../../work/queues/push/run-target.ts'
import type { AttemptReport } from '../../webhooks/engine/attempt/attempt.ts'
import type { SendResult } from '../../webhooks/sending/sender.ts'

/** Describes an attempt in one line, for the terminal. */
export function describeAttempt({ webhook, event, attempt, result, outcome }: AttemptReport): string {
  const what = `${webhook.stream} #${event.offset} ${event.type}`
  return `${marks[outcome.kind]} ${what} → ${webhook.url} ${describeResult(result)}${sequel(attempt, outcome)}`
}

/** The same about a message that was sent to the target of its queue. */
export function describePush({ queue, message, result, outcome }: PushReport): string {
  const { id, attempt, maxAttempts } = message
  const isDone = outcome.outcome === 'ack'
  const isOver = !isDone && (outcome.outcome === 'fail' || attempt >= maxAttempts)
  const where = `${queue.name} #${id} → ${queue.url}`
  if (isDone) return `✓ ${where} ${describeResult(result)}`
  const why = outcome.outcome === 'fail' ? outcome.reason : outcome.outcome === 'retry' ? outcome.error : ''
  const next = isOver ? 'now a dead letter' : `attempt ${attempt} of ${maxAttempts}`
  return `${isOver ? '✗' : '↻'} ${where} failed: ${why?.replace(/\s+/g, ' ') || 'no reason given'}; ${next}`
}

const shownCharacters = 100

function describeResult(result: SendResult): string {
  const took = `${Math.round(result.durationMs)} ms`
  if (result.kind === 'error') return `${result.message} (after ${took})`
  const { status, body } = result
  const why = status < 300 ? '' : cutText(body.replace(/\s+/g, ' ').trim(), shownCharacters)
  return `${status} in ${took}${why === '' ? '' : `: ${why}`}`
}

const marks = { delivered: '✓', retry: '↻', dead: '✗', disable: '✗', abandoned: '–' } as const

function sequel(attempt: number, outcome: AttemptReport['outcome']): string {
  switch (outcome.kind) {
    case 'delivered':
      return attempt > 1 ? ` (attempt ${attempt})` : ''
    case 'retry':
      return `; attempt ${outcome.isFree === true ? attempt : attempt + 1} in ${shortDuration(outcome.delayMs)}`
    case 'dead':
      return `; failed after ${attempt} attempts, now a dead letter`
    case 'disable':
      return `; the webhook is disabled, and its events wait`
    case 'abandoned':
      return ': aborted by the shutdown, will be sent again'
  }
}

export function shortDuration(ms: number): string {
  const minutes = ms / 60_000
  if (minutes < 2) return `${Math.ceil(ms / 1000)} s`
  return minutes < 120 ? `${Math.round(minutes)} min` : `${Math.round(minutes / 60)} h`
}
