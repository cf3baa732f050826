import { Link, type LinkProps } from '@tanstack/react-router'
import { useEffect, useRef, type ReactNode } from 'react'
import { useIsDown } from './connection.ts'
import { Notice } from './notice.tsx'
import css from './page.module.css'

let isFirst = true

/**
 * A page with its heading, and what can be done on all of it. The heading gets the focus if the link that led here is
 * gone.
 */
export function Page(props: {
  title: string
  /** Where it belongs. */
  under?: { label: string; to: LinkProps['to'] }
  lead?: ReactNode
  actions?: ReactNode
  children: ReactNode
}) {
  const { title, under, lead, actions, children } = props
  useEffect(() => {
    document.title = `${title} · Millrace`
  }, [title])
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    if (!isFirst && document.activeElement === document.body) heading.current?.focus()
    isFirst = false
  }, [])
  return (
    <main className={css.page} id="content" tabIndex={-1}>
      <header className={css.head}>
        <div className={css.title}>
          {under !== undefined && (
            <Link className={css.crumb} to={under.to}>
              {under.label}
            </Link>
          )}
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
        </div>
        {actions !== undefined && <div className={css.actions}>{actions}</div>}
      </header>
      {useIsDown() && (
        <Notice title="The server is not responding" tone="warn">
          <p>What you see may be out of date. This page keeps trying.</p>
        </Notice>
      )}
      {lead !== undefined && <p className={css.lead}>{lead}</p>}
      {children}
    </main>
  )
}

/** The views of one thing; each has an address. */
export function Views({ label, children }: { label: string; children: ReactNode }) {
  return (
    <nav className={css.tabs} aria-label={label}>
      {children}
    </nav>
  )
}

/** A framed part of a page. */
export function Panel(props: { title?: string; actions?: ReactNode; children: ReactNode }) {
  const { title, actions, children } = props
  return (
    <section className={css.panel} aria-label={title}>
      {title !== undefined && (
        <div className={css.panelHead}>
          <h2>{title}</h2>
          {actions}
        </div>
      )}
      {children}
    </section>
  )
}
