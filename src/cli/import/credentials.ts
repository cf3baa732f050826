/** A URL without what could be credentials, even if it is invalid or its password has an unescaped `/`. */
export function shownUrl(text: string): string {
  const scheme = /^https?:\/\//i.exec(text)?.[0] ?? ''
  const at = text.lastIndexOf('@')
  const before = text.slice(scheme.length, at)
  const isPath = /^[^@/]*\//.test(before) && !before.includes(':')
  return at < 0 || isPath ? text : `${scheme}***${text.slice(at)}`
}
