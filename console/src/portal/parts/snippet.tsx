import { useRef, useState } from 'react'
import copyCss from '../../parts/copy.module.css'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './snippet.module.css'

/** A secret to take along, or code, whose lines stay whole. */
export function Snippet({ text, label, isCode = false }: { text: string; label: string; isCode?: boolean }) {
  const t = useTexts()
  const shown = useRef<HTMLPreElement>(null)
  const [isCopied, setCopied] = useState(false)
  const copy = async (): Promise<void> => {
    // browsers refuse it to frames that were not allowed to write to the clipboard; what is selected, people can copy
    await navigator.clipboard.writeText(text).catch(() => {
      if (shown.current !== null) getSelection()?.selectAllChildren(shown.current)
      document.execCommand('copy')
    })
    setCopied(true)
  }
  return (
    <div className={`${copyCss.snippet} ${css.snippet} ${isCode ? css.code : ''}`}>
      <pre ref={shown} tabIndex={0} role="group" aria-label={label}>
        {text}
      </pre>
      <Button aria-live="polite" onClick={() => void copy()} onBlur={() => setCopied(false)}>
        {isCopied ? t.copied : t.copy}
      </Button>
    </div>
  )
}
