import { hasCode, queries } from '../api.ts'
import { problemText } from './states.tsx'

/** The id of the toast that says that something may not have been done. */
const inDoubt = 'in-doubt'

// not every success has a toast
queries.getMutationCache().subscribe(async (event) => {
  if (event.type === 'updated' && event.action.type === 'success')
    (await import('./notifications.ts')).notifications.hide(inDoubt)
})

/** Says that something was done. */
export function say(message: string): void {
  void show({ message, color: 'river' })
}

/** Says what went wrong, in the server's words. */
export function sayProblem(error: unknown): void {
  const id = hasCode(error, 'SERVER_UNREACHABLE') ? inDoubt : undefined
  void show({ id, message: problemText(error), color: 'red', autoClose: 8_000 })
}

/**
 * The `onError` of a dialog whose subject can go away or move on. The page then removes the dialog, which would take the
 * reason along and look like a success.
 */
export function closeIfOutdated(close: () => void): (error: unknown) => void {
  return (error) => {
    if (!hasCode(error, 'NOT_FOUND') && !hasCode(error, 'CONFLICT')) return
    sayProblem(error)
    close()
  }
}

/** `Toasts` has loaded the code, and shows it. A newer outcome ends the doubt. */
async function show(toast: {
  id?: string | undefined
  message: string
  color: string
  autoClose?: number
}): Promise<void> {
  const { notifications } = await import('./notifications.ts')
  notifications.hide(inDoubt)
  notifications.show({ ...toast, withBorder: true, closeButtonProps: { 'aria-label': 'Close' } })
}
