import { useRef, useState } from 'react'
import { copyText } from '../../parts/copy-text.ts'
import copyCss from '../../parts/copy.module.css'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './snippet.module.css'

/** A secret to take along, or code, whose lines stay whole. */
export function Snippet(props: {
  text: string
  label: string
  isCode?: boolean
  onCopy?: (() => void) | undefined
}) {
  const { text, label, isCode = false, onCopy } = props
  const t = useTexts()
  const shown = useRef<HTMLPreElement>(null)
  const [isCopied, setCopied] = useState(false)
  async function copy(): Promise<void> {
    const hasWorked = await copyText(shown.current!)
    setCopied(hasWorked)
    if (hasWorked) onCopy?.()
  }
  return (
    <div className={`${copyCss.snippet} ${css.snippet} ${isCode ? css.code : ''}`}>
      <pre ref={shown} tabIndex={0} role="group" aria-label={label} onCopy={onCopy}>
        {text}
      </pre>
      <Button aria-live="polite" onClick={() => void copy()} onBlur={() => setCopied(false)}>
        {isCopied ? t.copied : t.copy}
      </Button>
    </div>
  )
}
