import { useEffect, useId, useRef, useState, type ReactNode } from 'react'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './dialog.module.css'
import { ExpiredNotice } from './expired.tsx'
import { Problem } from './states.tsx'

/** Asks before something is done. It closes when `onSubmit` has worked, and says why when that rejects. */
export function Dialog<Result>(props: {
  title: string
  confirm: string
  danger?: boolean
  isBusy: boolean
  onSubmit: () => Promise<Result>
  /** It has worked and closed. Screen readers ignore what the page says while it is open. */
  onDone?: (result: Result) => void
  /** It has closed. */
  onClose: () => void
  children: ReactNode
}) {
  const { title, confirm, danger = false, isBusy, onSubmit, onDone, onClose, children } = props
  const t = useTexts()
  const dialog = useRef<HTMLDialogElement>(null)
  const titleId = useId()
  const [error, setError] = useState<Error | null>(null)
  useEffect(() => dialog.current?.showModal(), [])
  const close = (): void => dialog.current?.close()
  return (
    <dialog ref={dialog} className={css.dialog} aria-labelledby={titleId} onClose={onClose}>
      <h2 id={titleId}>{title}</h2>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          setError(null)
          onSubmit().then((result) => {
            close()
            onDone?.(result)
          }, setError)
        }}
      >
        {children}
        <Problem error={error} />
        <ExpiredNotice />
        <div className={css.actions}>
          <Button onClick={close}>{t.cancel}</Button>
          <Button type="submit" look={danger ? 'danger' : 'main'} isBusy={isBusy}>
            {confirm}
          </Button>
        </div>
      </form>
    </dialog>
  )
}
