import { useRef, useState } from 'react'
import { copyText } from '../../parts/copy-text.ts'
import copyCss from '../../parts/copy.module.css'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './snippet.module.css'

/** A secret to take along, or code, whose lines stay whole. */
export function Snippet({ text, label, isCode = false }: { text: string; label: string; isCode?: boolean }) {
  const t = useTexts()
  const shown = useRef<HTMLPreElement>(null)
  const [isCopied, setCopied] = useState(false)
  return (
    <div className={`${copyCss.snippet} ${css.snippet} ${isCode ? css.code : ''}`}>
      <pre ref={shown} tabIndex={0} role="group" aria-label={label}>
        {text}
      </pre>
      <Button
        aria-live="polite"
        onClick={() => void copyText(shown.current!).then(setCopied)}
        onBlur={() => setCopied(false)}
      >
        {isCopied ? t.copied : t.copy}
      </Button>
    </div>
  )
}
