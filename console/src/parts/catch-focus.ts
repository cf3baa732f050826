/**
 * When the element with the focus is removed, such as a button that has done its work, what takes its place gets the focus.
 *
 * @param pass gets that element, or undefined if there is none
 */
export function catchFocus(pass: (heir: HTMLElement | undefined) => void = giveFocus): void {
  let last: Node | null = null
  document.addEventListener('focusin', ({ target }) => void (last = target as Node))
  document.addEventListener('pointerdown', ({ target }) => {
    if (!last?.contains(target as Node)) last = null
  })
  new MutationObserver((changes) => {
    if (last?.isConnected !== false || document.activeElement !== document.body || !document.hasFocus())
      return
    const removal = changes.findLast(({ removedNodes }) =>
      [...removedNodes].some((node) => node.contains(last)),
    )
    const heir = [removal?.nextSibling, removal?.previousSibling, removal?.target].find(
      (node): node is HTMLElement => node instanceof HTMLElement && node.offsetHeight > 0,
    )
    pass(heir)
  }).observe(document, { childList: true, subtree: true })
}

export function giveFocus(heir: HTMLElement | null | undefined): void {
  if (!heir) return
  if (heir.tabIndex < 0) heir.tabIndex = -1
  heir.focus({ preventScroll: true })
}
