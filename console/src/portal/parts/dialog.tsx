import { useEffect, useId, useRef, type ReactNode } from 'react'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './dialog.module.css'

/** Asks before something is done. It closes when `onSubmit` has worked, and stays open when that rejects. */
export function Dialog(props: {
  title: string
  confirm: string
  danger?: boolean
  isBusy: boolean
  onSubmit: () => Promise<unknown>
  /** It has closed. */
  onClose: () => void
  children: ReactNode
}) {
  const { title, confirm, danger = false, isBusy, onSubmit, onClose, children } = props
  const t = useTexts()
  const dialog = useRef<HTMLDialogElement>(null)
  const titleId = useId()
  useEffect(() => dialog.current?.showModal(), [])
  const close = (): void => dialog.current?.close()
  return (
    <dialog ref={dialog} className={css.dialog} aria-labelledby={titleId} onClose={onClose}>
      <h2 id={titleId}>{title}</h2>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          // whoever called says what went wrong
          onSubmit().then(close, () => {})
        }}
      >
        {children}
        <div className={css.actions}>
          <Button onClick={close}>{t.cancel}</Button>
          <Button type="submit" look={danger ? 'danger' : 'main'} disabled={isBusy}>
            {confirm}
          </Button>
        </div>
      </form>
    </dialog>
  )
}
