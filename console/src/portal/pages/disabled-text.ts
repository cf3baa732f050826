import type { Texts } from '../texts/en.ts'
import type { EndpointTexts } from '../texts/endpoint-texts.ts'

/** Translates the server's reason for disabling an endpoint. One that this page doesn't know is shown as it is. */
export function disabledText(t: Texts, words: EndpointTexts, reason: string | null): string {
  if (reason === 'answered 410 Gone') return words.disabledGone
  const [, count, unit] =
    /^every attempt has failed for (\d+) (day|hour|minute|second)s?$/.exec(reason ?? '') ?? []
  if (unit !== undefined)
    return words.disabledFailing(
      Number(count).toLocaleString(t.language, { style: 'unit', unit, unitDisplay: 'long' }),
    )
  if (reason?.startsWith('answered ')) return words.disabledRefused(reason.slice('answered '.length))
  return reason ?? t.disabled
}
