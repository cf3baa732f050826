import { useState, type ReactNode } from 'react'
import type { Attempt } from '../api.ts'
import css from './sent-request.module.css'

/** The texts of {@link SentRequest}, in English. */
export const requestWords = {
  request: 'Request',
  headers: 'Headers',
  body: 'Body',
  exactBody: 'Exact body',
  hiddenHelp: '*** stands for a secret, which is not stored.',
  cut: (kib: number) => `The whole body was sent. Only its first ${kib} KiB are stored.`,
}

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
