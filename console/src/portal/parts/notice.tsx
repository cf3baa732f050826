import { useEffect, useRef, useState, type ReactNode } from 'react'
import css from './notice.module.css'

/** Something to know about the page, and what can be done about it. */
export interface NoticeProps {
  tone?: 'good' | 'warn' | 'bad'
  title: string
  children?: ReactNode
  action?: ReactNode
  /** Screen readers say it at once. Default: if it is bad. */
  isUrgent?: boolean
}

export function Notice({ tone = 'good', title, children, action, isUrgent = tone === 'bad' }: NoticeProps) {
  return (
    <div className={`${css.notice} ${css[tone] ?? ''}`} role={isUrgent ? 'alert' : 'status'}>
      <div>
        <strong>{title}</strong>
        {children}
      </div>
      {action}
    </div>
  )
}

/** What became of an action. It scrolls into view, because the button may be far away. Screen readers need its place beforehand. */
export function Outcome({ notice }: { notice: NoticeProps | undefined }) {
  const shown = useRef<HTMLDivElement>(null)
  const [expired, expire] = useState<NoticeProps>()
  useEffect(() => {
    if (notice !== undefined) shown.current?.scrollIntoView({ block: 'nearest' })
    // a bare confirmation is soon out of date, whereas problems and test results are there to be studied
    if (notice === undefined || notice.tone || notice.children) return
    const timer = setTimeout(() => expire(notice), 8_000)
    return () => clearTimeout(timer)
  }, [notice])
  return (
    <div ref={shown} className={css.outcome} aria-live="polite">
      {notice && notice !== expired && <Notice {...notice} />}
    </div>
  )
}
