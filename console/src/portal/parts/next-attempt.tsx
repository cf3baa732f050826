import type { ReactNode } from 'react'
import { useNow } from '../../parts/when.tsx'
import { useTexts } from '../texts/texts.ts'
import { exactTime } from './time.tsx'

const units = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const

/** In how long the next attempt is, and when. If it is late, it is due now. */
export function NextAttempt({ at }: { at: string }): ReactNode {
  const { language, nextAttempt } = useTexts()
  const away = Math.max(Date.parse(at) - useNow(), 0)
  const [unit, size] = units.find(([, size]) => away >= size) ?? units[3]
  const words = new Intl.RelativeTimeFormat(language, { numeric: 'auto', style: 'short' })
  return (
    <>
      {nextAttempt}:{' '}
      <time dateTime={at}>
        {words.format(Math.trunc(away / size), unit)}
        {away > 0 && ` (${exactTime(at, language)})`}
      </time>
    </>
  )
}
