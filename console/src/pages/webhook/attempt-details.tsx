import type { Attempt } from '../../api.ts'
import { fullTime, span } from '../../parts/format.ts'
import { SentRequest } from '../../parts/sent-request.tsx'
import { sentence } from '../../parts/states.tsx'
import { Status, type Tone } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import css from './webhook.module.css'

/** How an attempt ended, in a word. */
export const outcomes: Record<Attempt['outcome'], [Tone, string]> = {
  delivered: ['good', 'Delivered'],
  retry: ['warn', 'Failed'],
  dead: ['bad', 'Given up'],
  disabled: ['bad', 'Webhook disabled'],
}

/** One attempt, what came back, and its request if that is kept. */
export function AttemptDetails({ attempt, isOpen = true }: { attempt: Attempt; isOpen?: boolean }) {
  const { at, outcome, status, error, answer, request, durationMs, worker, attempt: number } = attempt
  return (
    <div className={css.answer}>
      <p>
        <Status tone={outcomes[outcome][0]}>
          {status === null ? 'No response' : `Response ${status}`} after {span(durationMs)}
        </Status>{' '}
        <span className={table.quiet}>
          {attempt.early ? 'Early try (ahead of schedule, uses up no attempt)' : `Attempt ${number}`},{' '}
          {fullTime(new Date(at))}
          {worker && `, by ${worker}`}
        </span>
      </p>
      {attempt.afterTakeover && (
        <p>
          After a takeover: a worker was lost, and may have sent this event before without logging it. The
          endpoint may have received it twice.
        </p>
      )}
      {error !== null && (status === null || error.startsWith(`answered ${status}; `)) && (
        <p>{sentence(error)}</p>
      )}
      {answer === null && status !== null && (
        <p className={table.quiet}>
          The text of the response is kept only for failures and retries, unless the setting “Log successful
          responses” was on.
        </p>
      )}
      {answer === '' && <p className={table.quiet}>The response was empty.</p>}
      {answer && <pre tabIndex={0}>{answer}</pre>}
      {request && <SentRequest request={request} isOpen={isOpen} />}
    </div>
  )
}
