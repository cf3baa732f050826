import { isMillraceError } from 'millrace/errors'
import type { ReactNode } from 'react'
import { isExpired, isUnanswered } from '../api.ts'
import type { Texts } from '../texts/en.ts'
import { useProblemTexts, type ProblemTexts } from '../texts/problem-texts.ts'
import { useTexts } from '../texts/texts.ts'
import fields from './fields.module.css'
import type { NoticeProps } from './notice.tsx'
import { whyNotLoaded } from './states.tsx'

/** What a refusal means for one action, by its code. */
export type Reasons = Partial<Record<string, string>>

/** Why a form or a dialog has failed. An expired link has its own notice. */
export function Problem({ error, reasons }: { error: Error | null; reasons?: Reasons }): ReactNode {
  const t = useTexts()
  const words = useProblemTexts()
  if (error === null || isExpired(error)) return null
  return (
    <p className={fields.problem} role="alert">
      {problemText(t, words, error, reasons)}
    </p>
  )
}

/** The `onError` of an action that reports in a notice, like {@link Problem}. */
export function useTellProblem(
  tell: (notice: NoticeProps) => void,
  reasons?: Reasons,
): (error: Error) => void {
  const t = useTexts()
  const words = useProblemTexts()
  return (error) => {
    if (!isExpired(error)) tell({ tone: 'bad', title: problemText(t, words, error, reasons) })
  }
}

function problemText(t: Texts, words: ProblemTexts, error: Error, reasons: Reasons = {}): string {
  if (!isMillraceError(error)) return t.failed
  const { code, details } = error
  const field = String(details.field)
  if (details.reason === 'origin') return words.credentialsAgain
  if (details.reason === 'changedMeanwhile') return words.changedMeanwhile
  if (details.reason === 'otherTypes') return words.otherTypes
  if (details.maxWebhooks !== undefined) return `${t.limit.reached}. ${t.limit.ask}`
  if (code === 'CONFLICT' && field === 'format') return words.formatElsewhere
  if (field === 'auth.tokenUrl') return `${words.tokenUrl}: ${words.badUrl}`
  if (field.startsWith('auth')) return words.badAuth
  if (/^(?:secretHeaders|headerPrefix)/.test(field)) return words.badHeaders
  if (code === 'FORBIDDEN') return words.notAllowed
  return reasons[code] ?? (isUnanswered(error) ? words.unanswered : whyNotLoaded(t, error))
}
