/** Undefined if the text is no URL. Not `URL.canParse`: after some thousand calls, Node 20's refuses letters such as "ü". */
export function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text)
  } catch {
    return undefined
  }
}
