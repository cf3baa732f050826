import type { ReactNode } from 'react'
import type { Failure } from '../api.ts'
import { answerLine, errorLine, firstLine } from './format.ts'
import css from './last-answer.module.css'

/** An error and the start of its response, short enough to leave the buttons in sight. */
export function LastAnswer({ failure: { error, answer } }: { failure: Failure }): ReactNode {
  const text = firstLine(answer)
  const rest = answerLine(Number(error.replace('answered ', '')), answer)
  return (
    <code className={css.answer} aria-live="off">
      {text === '' || error.endsWith(`: ${text}`) ? errorLine(error) : `${error}${rest && `: ${rest}`}`}
    </code>
  )
}
