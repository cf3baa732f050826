import { useEffect, useRef, type ReactNode } from 'react'
import css from './page.module.css'

let isFirst = true

/** A view with its heading, which gets the focus when somebody comes from another view. */
export function Page(props: {
  title: string
  back?: { to: string; label: string }
  lead?: ReactNode
  actions?: ReactNode
  children: ReactNode
}) {
  const { title, back, lead, actions, children } = props
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    document.title = title
  }, [title])
  useEffect(() => {
    // a part of the view may have taken it
    if (!isFirst && !document.activeElement?.closest('main')) heading.current?.focus()
    isFirst = false
  }, [])
  return (
    <main className={css.page}>
      <header className={css.head}>
        <div>
          {back !== undefined && (
            <a className={css.back} href={back.to}>
              ← {back.label}
            </a>
          )}
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
          {lead !== undefined && <div className={css.lead}>{lead}</div>}
        </div>
        {actions && <div className={css.actions}>{actions}</div>}
      </header>
      {children}
    </main>
  )
}
