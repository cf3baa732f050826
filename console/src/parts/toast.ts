import { problemText } from './states.tsx'

/** Says that something was done. */
export function say(message: string): void {
  void show({ message, color: 'river' })
}

/** Says what went wrong, in the server's words. */
export function sayProblem(error: unknown): void {
  void show({ message: problemText(error), color: 'red', autoClose: 8_000 })
}

/** Most visits need none, so it is not loaded before the first. {@link Toasts} shows it. */
async function show(toast: { message: string; color: string; autoClose?: number }): Promise<void> {
  const { notifications } = await import('./notifications.ts')
  notifications.show({ ...toast, withBorder: true, closeButtonProps: { 'aria-label': 'Close' } })
  first.dispatchEvent(new Event('toast'))
}

export const first = new EventTarget()
