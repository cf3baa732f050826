import type { Client } from 'millrace/client'
import type { ReactNode } from 'react'
import type { Attempt, Webhook } from '../api.ts'
import css from './endpoint-health.module.css'
import { Figure } from './figures.tsx'
import { english, type Wording } from './health-words.ts'
import { isLate } from './is-late.ts'
import { hasFailed, isFlaky, useLastAttempts } from './last-attempts.ts'
import { localSpan } from './local-span.ts'
import { useWaiting } from './use-waiting.ts'
import { useNow } from './when.tsx'

/** An endpoint's figures and its last attempts, for the console and the portal. */
export function EndpointHealth(props: { client: Client; webhook: Webhook; words?: Wording }): ReactNode {
  const { client, webhook, words = english } = props
  const { language, health } = words
  const { id, state, suspended, failingSince, disableAfterMs, missesAt, lagMs, timeoutMs } = webhook
  const attempts = useLastAttempts(client, id)
  const waiting = useWaiting(client, webhook, language)
  const failed = attempts.filter(hasFailed).length
  const median = attempts.map(({ durationMs }) => durationMs).sort((a, b) => a - b)[
    Math.floor(attempts.length / 2)
  ]
  const since = Date.parse(failingSince ?? '')
  // a flaky endpoint's deadline would come and go with each attempt
  const isDown = isLate(useNow() - since)
  const disables = isDown && state === 'active' && !suspended && disableAfterMs !== null
  const deadline = disables ? since + disableAfterMs : missesAt
  const share = median !== undefined && health.ofLast(failed, attempts.length)
  return (
    <section className={css.health} aria-label={health.title}>
      <dl>
        <Figure
          label={health.failed}
          hint={isDown ? health.failingSince(dateOf(since, language)) : share}
          tone={isFlaky(attempts) ? 'bad' : undefined}
        >
          {share ? (failed / attempts.length).toLocaleString(language, { style: 'percent' }) : '–'}
        </Figure>
        <Figure label={health.typical} hint={health.timeout(localSpan(timeoutMs, language))}>
          {median === undefined ? '–' : localSpan(median, language)}
        </Figure>
        <Figure label={health.waiting} hint={isLate(lagMs) && health.oldest(localSpan(lagMs, language))}>
          {waiting}
        </Figure>
        {deadline !== null && (
          <Figure label={health.deadline} hint={disables ? health.disables : health.deletes}>
            {dateOf(deadline, language)}
          </Figure>
        )}
      </dl>
      {attempts.length > 0 && <Chart attempts={attempts} words={words} />}
    </section>
  )
}

/** A bar for each attempt. A failure also has a mark below it, because not everybody can tell its colour. */
function Chart({
  attempts,
  words: { language, health },
}: {
  attempts: Attempt[]
  words: Wording
}): ReactNode {
  // a few attempts get narrow bars too, and the first and the last stand above their times
  const width = 63 / Math.max(30, attempts.length)
  const step = (84 - width) / Math.max(1, attempts.length - 1)
  const times = [...new Set([attempts[0]!, attempts.at(-1)!].map(({ at }) => dateOf(at, language)))]
  const failures = attempts.map(hasFailed)
  const endsFailed = failures.at(-1)!
  const streak = failures.length - 1 - failures.lastIndexOf(!endsFailed)
  return (
    <figure className={css.chart}>
      <figcaption>
        {health.lastAttempts} {failures.includes(true) && <span className={css.legend}>{health.failed}</span>}
      </figcaption>
      <svg role="img" aria-label={health.chart(streak, endsFailed)}>
        {[100, 1_000, 10_000].map((ms) => (
          <g key={ms} transform={`translate(0 ${baseline - heightOf(ms)})`}>
            <text x="14%">{(ms / 1000).toLocaleString(language)} s</text>
            <line x1="16%" x2="100%" />
          </g>
        ))}
        {attempts.map(({ id, at, durationMs }, place) => {
          const column = { x: `${16 + place * step}%`, width: `${width}%` }
          return (
            <g key={id} className={failures[place] ? css.bad : undefined}>
              <title>{`${dateOf(at, language)} · ${localSpan(durationMs, language)}`}</title>
              <rect {...column} y={baseline - heightOf(durationMs)} height={heightOf(durationMs)} />
              {failures[place] && <rect {...column} y={baseline + 2} height={3} />}
            </g>
          )
        })}
      </svg>
      <p className={css.times}>
        {times.map((time) => (
          <span key={time}>{time}</span>
        ))}
      </p>
    </figure>
  )
}

const baseline = 46

/** In pixels, on one logarithmic scale for all endpoints. A refused connection takes no time, and still has to show. */
function heightOf(ms: number): number {
  return Math.min(baseline, Math.max(3, 13 * Math.log10(ms / 10)))
}

function dateOf(at: number | string, language: string): string {
  return new Date(at).toLocaleString(language, {
    month: 'short',
    day: 'numeric',
    hour: 'numeric',
    minute: '2-digit',
  })
}
