import { useEffect, useRef, type ReactNode } from 'react'
import css from './notice.module.css'

/** Something to know about the page, and what can be done about it. */
export interface NoticeProps {
  tone?: 'good' | 'warn' | 'bad'
  title: string
  children?: ReactNode
  action?: ReactNode
}

export function Notice({ tone = 'good', title, children, action }: NoticeProps) {
  return (
    <div className={`${css.notice} ${css[tone] ?? ''}`} role={tone === 'bad' ? 'alert' : 'status'}>
      <div>
        <strong>{title}</strong>
        {children}
      </div>
      {action}
    </div>
  )
}

/** What became of an action. It scrolls into view, because the button may be far away. */
export function Outcome({ notice }: { notice: NoticeProps | undefined }) {
  const shown = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (notice !== undefined) shown.current?.scrollIntoView({ block: 'nearest' })
  }, [notice])
  if (notice === undefined) return null
  return (
    <div ref={shown} className={css.outcome}>
      <Notice {...notice} />
    </div>
  )
}
