import { useEffect, useId, useRef, useState, type ReactNode } from 'react'
import type { ActionState } from '../../parts/use-action.ts'
import { useTexts } from '../texts/texts.ts'
import { Button } from './button.tsx'
import css from './dialog.module.css'
import { ExpiredNotice } from './expired.tsx'
import { Problem, type Reasons } from './problem.tsx'

/** Asks before something is done. It closes when the action has worked, and says why when that fails. */
export function Dialog<Result>(props: {
  title: string
  confirm: string
  danger?: boolean
  action: ActionState<Result, void>
  reasons?: Reasons | undefined
  /** It can't be confirmed yet. */
  isLoading?: boolean
  /** It has worked and closed. Screen readers ignore what the page says while it is open. */
  onDone?: (result: Result) => void
  /** It has closed. */
  onClose: () => void
  children: ReactNode
}) {
  const {
    title,
    confirm,
    danger = false,
    action,
    reasons,
    isLoading = false,
    onDone,
    onClose,
    children,
  } = props
  const t = useTexts()
  const dialog = useRef<HTMLDialogElement>(null)
  const titleId = useId()
  const [error, setError] = useState<Error | null>(null)
  useEffect(() => dialog.current?.showModal(), [])
  const close = (): void => dialog.current?.close()
  return (
    <dialog
      ref={dialog}
      className={css.dialog}
      aria-labelledby={titleId}
      onClose={onClose}
      // browsers only let a page refuse the first Escape
      closedby={action.isPending ? 'none' : undefined}
      onCancel={(event) => action.isPending && event.preventDefault()}
    >
      <h2 id={titleId}>{title}</h2>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          setError(null)
          action.mutate(undefined, {
            onSuccess(result) {
              close()
              onDone?.(result)
            },
            onError: setError,
          })
        }}
      >
        {children}
        <Problem error={error} reasons={reasons} />
        <ExpiredNotice />
        <div className={css.actions}>
          {/* closing wouldn't stop it */}
          <Button
            aria-disabled={action.isPending || undefined}
            onClick={action.isPending ? undefined : close}
          >
            {t.cancel}
          </Button>
          <Button type="submit" look={danger ? 'danger' : 'main'} isBusy={action.isPending || isLoading}>
            {confirm}
          </Button>
        </div>
      </form>
    </dialog>
  )
}
