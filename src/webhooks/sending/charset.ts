/** The `charset` of a Content-Type. */
export function charsetOf(contentType: string): string | undefined {
  return /;\s*charset\s*=\s*["']?([\w.:-]+)/i.exec(contentType)?.[1]
}

/** The charset of a byte order mark, which the Encoding Standard puts before the one that a header names. */
export function charsetOfMark([first, second, third]: Uint8Array): string | undefined {
  if (first === 0xef && second === 0xbb && third === 0xbf) return 'utf-8'
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : undefined
}

/** UTF-8 if this runtime doesn't know the charset. Decode with `stream`: otherwise, Node 20 reads windows-1252 as Latin-1. */
export function decoderFor(charset: string | undefined, options?: TextDecoderOptions): TextDecoder {
  try {
    return new TextDecoder(charset, options)
  } catch {
    return new TextDecoder('utf-8', options)
  }
}
