import { useState, type ReactNode } from 'react'
import type { Attempt } from '../api.ts'
import { requestWords } from './request-words.ts'
import css from './sent-request.module.css'

type Words = typeof requestWords

/** The request of an attempt, character for character. */
export function SentRequest(props: {
  request: NonNullable<Attempt['request']>
  isOpen: boolean
  words?: Words
}): ReactNode {
  const { request, isOpen, words = requestWords } = props
  const { headers, body, cutAtBytes } = request
  const head = Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}`)
    .join('\n')
  return (
    <details className={css.request} open={isOpen}>
      <summary>{words.request}</summary>
      <Verbatim text={head} label={words.headers} />
      <Verbatim text={body} label={words.body} />
      {cutAtBytes !== null && <p>{words.cut(cutAtBytes / 1024)}</p>}
      {`${head}${body}`.includes('***') && <p>{words.hiddenHelp}</p>}
    </details>
  )
}

/** The body that a built-in format sends with each attempt: what a signature covers. */
export function ExactBody({ body, words = requestWords }: { body: string; words?: Words }): ReactNode {
  // it may have megabytes
  const [isOpen, setOpen] = useState(false)
  return (
    <details className={css.request} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{words.exactBody}</summary>
      {isOpen && <Verbatim text={body} label={words.body} />}
    </details>
  )
}

function Verbatim({ text, label }: { text: string; label: string }): ReactNode {
  return (
    <pre tabIndex={0} role="group" aria-label={label}>
      {text}
    </pre>
  )
}
