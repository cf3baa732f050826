import type { ReactNode } from 'react'
import { useTexts } from '../texts/texts.ts'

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
