import type { ComponentProps } from 'react'
import { useAccess } from '../api.ts'
import css from './button.module.css'

interface Look {
  /** `main`: what most people came for; one a page. */
  look?: 'main' | 'danger'
}

interface ButtonProps extends Look, ComponentProps<'button'> {
  /** Only for a button that asks the server: whether it waits for the answer. It is also off while the link has expired. */
  isBusy?: boolean
}

export function Button({ look, isBusy, onClick, ...button }: ButtonProps) {
  const { hasExpired } = useAccess()
  const isOff = isBusy !== undefined && (isBusy || hasExpired)
  // with `disabled`, it would lose the focus
  return (
    <button
      type="button"
      className={classOf(look)}
      aria-disabled={isOff || undefined}
      onClick={isOff ? (event) => event.preventDefault() : onClick}
      {...button}
    />
  )
}

/** Leads to another view, and looks like a button. */
export function ButtonLink({ look, children, ...link }: Look & ComponentProps<'a'>) {
  return (
    <a className={classOf(look)} {...link}>
      {children}
    </a>
  )
}

function classOf(look: Look['look']): string {
  return look === undefined ? css.button! : `${css.button} ${css[look]}`
}
