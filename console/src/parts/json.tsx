import { useMemo } from 'react'
import css from './json.module.css'
import { indented, piecesOf } from './json-text.ts'

/** Beyond this, colours cost more than they help. */
const maxColoured = 50_000

/** JSON as text, coloured. It is never markup: whatever stands in it is shown as it stands there. */
export function Json({ text, exact = false }: { text: string; exact?: boolean }) {
  const pieces = useMemo(() => {
    const shown = exact ? text : indented(text)
    return shown.length > maxColoured ? [{ kind: 'other' as const, text: shown, at: 0 }] : piecesOf(shown)
  }, [text, exact])
  return (
    <pre className={css.text} tabIndex={0} role="group" aria-label="JSON">
      {pieces.map(({ kind, text, at }) =>
        kind === 'other' ? (
          text
        ) : (
          <span key={at} className={css[kind]}>
            {text}
          </span>
        ),
      )}
    </pre>
  )
}
