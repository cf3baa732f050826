import type { ReactNode } from 'react'
import { useNow } from '../../parts/when.tsx'
import { useTexts } from '../texts/texts.ts'

const units = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const

/** A time to the second, and with its zone, so that people can find it in their own logs. */
export function exactTime(at: string, language: string): string {
  const time = new Date(at)
  return time.toLocaleString(language, {
    year: time.getFullYear() === new Date().getFullYear() ? undefined : 'numeric',
    month: 'short',
    day: 'numeric',
    hour: 'numeric',
    minute: '2-digit',
    second: '2-digit',
    timeZoneName: 'short',
  })
}

export function Time({ at }: { at: string }): ReactNode {
  return <time dateTime={at}>{exactTime(at, useTexts().language)}</time>
}

/** In how long the next attempt is, and when. If it is late, it is due now. */
export function NextAttempt({ at }: { at: string }): ReactNode {
  const { language, nextAttempt } = useTexts()
  const away = Math.max(Date.parse(at) - useNow(), 0)
  const [unit, size] = units.find(([, size]) => away >= size) ?? units[3]
  const words = new Intl.RelativeTimeFormat(language, { numeric: 'auto', style: 'short' })
  return (
    <>
      {nextAttempt}: {words.format(Math.trunc(away / size), unit)}
      {away > 0 && ` (${exactTime(at, language)})`}
    </>
  )
}
