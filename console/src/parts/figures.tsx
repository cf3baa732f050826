import type { ReactNode } from 'react'
import css from './figures.module.css'

/** A few numbers in a row. */
export function Figures({ children }: { children: ReactNode }) {
  return <dl className={css.figures}>{children}</dl>
}

/** One of them; it is coloured only when somebody should look. */
export function Figure(props: {
  /** A link leads there from anywhere on the figure. */
  label: ReactNode
  children: ReactNode
  hint?: ReactNode
  tone?: 'bad' | 'warn' | undefined
}) {
  const { label, children, hint, tone } = props
  return (
    <div className={`${css.figure} ${tone === undefined ? '' : css[tone]}`}>
      <dt>{label}</dt>
      <dd>
        {children}
        {hint !== undefined && (
          <>
            {' '}
            <small>{hint}</small>
          </>
        )}
      </dd>
    </div>
  )
}
