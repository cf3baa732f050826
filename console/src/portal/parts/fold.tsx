import { useState, type ReactNode } from 'react'
import css from './fold.module.css'

/** On a phone, hides its children behind a button, so that what follows stays near the top. Wider screens always show them. */
export function Fold({ label, children }: { label: string; children: ReactNode }): ReactNode {
  const [isOpen, setOpen] = useState(false)
  return (
    <div className={css.fold}>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {label}
      </button>
      {children}
    </div>
  )
}
