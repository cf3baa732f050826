/** Copies an element's text, and says whether that has worked. If not, the text is selected, so that people can copy it. */
export async function copyText(element: HTMLElement): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(element.textContent)
    return true
  } catch {
    // pages without HTTPS have no clipboard, and frames need a permission for it
    getSelection()?.selectAllChildren(element)
    return document.execCommand('copy')
  }
}
