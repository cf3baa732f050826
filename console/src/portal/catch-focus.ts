/** When the element with the focus is removed, such as a button that has done its work, what takes its place gets the focus. */
export function catchFocus(): void {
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
    if (heir === undefined) return
    if (heir.tabIndex < 0) heir.tabIndex = -1
    heir.focus({ preventScroll: true })
  }).observe(document, { childList: true, subtree: true })
}
