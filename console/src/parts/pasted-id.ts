/** An id without what was copied along with it: the name of its header, quotes and spaces. Other text is only trimmed. */
export function pastedId(text: string): string {
  return /^\W*(?:[\w-]+[-_]id\W+)?((?:evt|msg|wh)_\w+)\W*$/i.exec(text)?.[1] ?? text.trim()
}
