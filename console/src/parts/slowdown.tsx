import type { ReactNode } from 'react'
import type { Webhook } from '../api.ts'
import type { Wording } from './health-words.ts'
import { isLate } from './is-late.ts'
import { localSpan } from './local-span.ts'
import { useNow } from './when.tsx'

/** Why a webhook is slowed down, to what rate, and for how long it has been, for the console and the portal. */
export function SlowdownReason(props: {
  slowdown: NonNullable<Webhook['slowdown']>
  words: Wording
}): ReactNode {
  const { cause, since, rate } = props.slowdown
  const { language, slowdown: words } = props.words
  const lastedMs = useNow() - Date.parse(since)
  return (
    <p aria-live="off">
      {words[cause]} {rate ? words.rate(rate.toLocaleString(language, { maximumSignificantDigits: 2 })) : ''}{' '}
      {isLate(lastedMs) && words.lasted(localSpan(lastedMs, language))}
    </p>
  )
}
