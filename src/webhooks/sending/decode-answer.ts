/**
 * Reads a response's body in the charset that its `content-type` names. Words that are valid UTF-8 are read as that: servers
 * name wrong charsets, and repeat our credentials byte for byte. Garbled credentials would not be found and hidden.
 *
 * @param isCut the bytes may end inside a character, which is then dropped
 */
export function decodeAnswer(bytes: Uint8Array, contentType: string, isCut: boolean): string {
  const text = new TextDecoder().decode(bytes, { stream: isCut })
  if (!text.includes('\ufffd') && !text.includes('\0')) return text
  const charset = charsetOf(contentType)
  if (charset === 'utf-8') return text
  if (charset.startsWith('utf-16'))
    return bytes.includes(0) ? new TextDecoder(charset).decode(bytes, { stream: isCut }) : text
  const [usual, named] = [new TextDecoder(), new TextDecoder(charset)]
  let [decoded, start] = ['', 0]
  for (let end = 1; end <= bytes.length; end++) {
    if (end < bytes.length && !endsWord(bytes[end - 1]!)) continue
    const word = bytes.subarray(start, end)
    const options = { stream: isCut && end === bytes.length }
    const read = usual.decode(word, options)
    decoded += read.includes('\ufffd') ? named.decode(word, options) : read
    start = end
  }
  return decoded
}

/** Spaces and this punctuation are never part of a longer character, not even in Shift JIS or GB 18030. */
function endsWord(byte: number): boolean {
  return byte < 0x30 || (byte > 0x39 && byte < 0x40)
}

/** UTF-8 if it names none that this runtime knows. */
function charsetOf(contentType: string): string {
  try {
    return new TextDecoder(/;\s*charset\s*=\s*["']?([\w.:-]+)/i.exec(contentType)?.[1]).encoding
  } catch {
    return 'utf-8'
  }
}
