import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { ReactNode } from 'react'
import type { Attempt, Webhook } from '../api.ts'
import css from './endpoint-health.module.css'
import { healthWords, type HealthWords } from './health-words.ts'
import { isLate } from './is-late.ts'
import { localSpan } from './local-span.ts'

interface Wording {
  language: string
  health: HealthWords
}

const english: Wording = { language: 'en-GB', health: healthWords }
/** The log keeps successes this long, and failures longer. Counting older attempts would inflate the share of failures. */
const bothKeptMs = 7 * 86_400_000
/** A few attempts get narrow bars too. */
const leastSlots = 30

/** How an endpoint is, for the console and the portal: how far behind, failing since when, and how its last attempts went. */
export function EndpointHealth(props: { client: Client; webhook: Webhook; words?: Wording }): ReactNode {
  const { client, webhook, words = english } = props
  const {
    data: attempts = [],
    dataUpdatedAt,
    errorUpdatedAt,
  } = useQuery({
    queryKey: ['last attempts', webhook.id],
    async queryFn({ signal }) {
      const since = new Date(Date.now() - bothKeptMs)
      const page = await client.webhooks.attempts(webhook.id, { since, limit: 100, signal })
      return page.attempts.filter(({ early }) => !early).sort((a, b) => Date.parse(a.at) - Date.parse(b.at))
    },
    placeholderData: undefined,
  })
  const warnings = warningsOf(webhook, Math.max(dataUpdatedAt, errorUpdatedAt), words)
  if (warnings.length + attempts.length === 0) return null
  return (
    <section className={css.health} aria-label={words.health.title}>
      <div className={css.words}>
        {warnings.map((text) => (
          <p key={text} className={css.warning}>
            {text}
          </p>
        ))}
        {attempts.length > 0 && <p>{summaryOf(attempts, words)}</p>}
      </div>
      {attempts.length > 0 && <Chart attempts={attempts} words={words} />}
    </section>
  )
}

function warningsOf(webhook: Webhook, now: number, { language, health }: Wording): string[] {
  const { state, suspended, failingSince, disableAfterMs, lagMs } = webhook
  const warnings: string[] = []
  // a flaky endpoint's deadline would come and go with each attempt
  if (failingSince !== null && isLate(now - Date.parse(failingSince))) {
    const since = Date.parse(failingSince)
    warnings.push(health.failingSince(dateOf(since, language)))
    if (state === 'active' && !suspended && disableAfterMs !== null)
      warnings.push(health.turnedOffFrom(dateOf(since + disableAfterMs, language)))
  }
  if (isLate(lagMs)) warnings.push(health.oldestWaiting(localSpan(lagMs, language)))
  return warnings
}

function summaryOf(attempts: Attempt[], { language, health }: Wording): string {
  const durations = attempts.map(({ durationMs }) => durationMs).sort((a, b) => a - b)
  const median = durations[Math.floor(durations.length / 2)]!
  return health.summary(attempts.filter(hasFailed).length, attempts.length, localSpan(median, language))
}

/** A bar for each attempt, the oldest first. Its direction shows the outcome too, because not everybody can tell red from green. */
function Chart({
  attempts,
  words: { language, health },
}: {
  attempts: Attempt[]
  words: Wording
}): ReactNode {
  const longest = Math.max(1, ...attempts.map(({ durationMs }) => durationMs))
  const slots = Math.max(leastSlots, attempts.length)
  const failures = attempts.map(hasFailed)
  const endsFailed = failures.at(-1)!
  const streak = failures.length - 1 - failures.lastIndexOf(!endsFailed)
  const period = new Intl.DateTimeFormat(language, timeStyle).formatRange(
    new Date(attempts[0]!.at),
    new Date(attempts.at(-1)!.at),
  )
  return (
    <figure className={css.chart}>
      <svg
        viewBox={`0 -1 ${slots} 2`}
        preserveAspectRatio="none"
        role="img"
        aria-label={health.chart(streak, endsFailed)}
      >
        {attempts.map(({ at, offset, durationMs }, place) => {
          // a refused connection takes no time, and still has to show
          const height = Math.max(0.15, durationMs / longest)
          const isBad = failures[place]
          return (
            <rect
              key={`${at} ${offset}`}
              className={isBad ? css.bad : css.good}
              x={place}
              y={isBad ? 0 : -height}
              width={0.75}
              height={height}
            >
              <title>{`${dateOf(Date.parse(at), language)} · ${localSpan(durationMs, language)}`}</title>
            </rect>
          )
        })}
        <line x2={slots} />
      </svg>
      <figcaption>
        <span>{period}</span> <span>{health.legend(localSpan(longest, language))}</span>
      </figcaption>
    </figure>
  )
}

function hasFailed({ outcome }: Attempt): boolean {
  return outcome !== 'delivered'
}

const timeStyle = { dateStyle: 'medium', timeStyle: 'short' } as const

function dateOf(ms: number, language: string): string {
  return new Date(ms).toLocaleString(language, timeStyle)
}
