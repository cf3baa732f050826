import { catchFocus, giveFocus } from './catch-focus.ts'

/** Mantine's dialogs and menus return the focus 10 ms after they close, unless something else has taken it. */
const afterReturnMs = 20

/**
 * A button loses the focus when it is disabled while it works, or removed afterwards. This gives the focus back, or to what is
 * near, so that people who use the keyboard don't have to start at the top of the page.
 */
export function keepFocus(): void {
  catchFocus((heir) => setTimeout(focusNear, afterReturnMs, heir))
  let last: EventTarget | null = null
  document.addEventListener('focusin', ({ target }) => void (last = target))
  new MutationObserver((changes) => {
    for (const { target } of changes) {
      const isBack = target === last && target instanceof HTMLButtonElement && !target.disabled
      if (isBack && document.activeElement === document.body) target.focus()
    }
  }).observe(document, { attributeFilter: ['disabled'], subtree: true })
}

function focusNear(heir: HTMLElement | undefined): void {
  if (document.activeElement !== document.body) return
  const dialog = document.querySelector<HTMLElement>('[role=dialog]')
  const isInside = heir !== undefined && (dialog ?? document.querySelector('main'))?.contains(heir.parentNode)
  giveFocus(isInside ? heir : (dialog ?? document.querySelector<HTMLElement>('main h1')))
}
