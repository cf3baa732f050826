import { charsetOf, charsetOfMark, decoderFor } from './charset.ts'

/**
 * Reads a response's body in the charset that its `content-type` names. Words that are valid UTF-8 are read as that: servers
 * name wrong charsets, and repeat our credentials byte for byte. Garbled credentials would not be found and hidden.
 *
 * @param isCut the bytes may end inside a character, which is then dropped
 */
export function decodeAnswer(bytes: Uint8Array, contentType: string, isCut: boolean): string {
  const text = new TextDecoder().decode(bytes, { stream: isCut })
  if (!text.includes('\ufffd') && !text.includes('\0')) return text
  const mark = charsetOfMark(bytes)
  // a page in another charset can begin with the UTF-8 mark of a file that it includes
  const named = decoderFor(mark?.startsWith('utf-16') ? mark : charsetOf(contentType))
  if (named.encoding === 'utf-8') return text
  if (named.encoding.startsWith('utf-16'))
    return bytes.includes(0) ? named.decode(bytes, { stream: isCut }) : text
  const usual = new TextDecoder()
  let [decoded, start] = ['', 0]
  for (let end = 1; end <= bytes.length; end++) {
    if (end < bytes.length && !endsWord(bytes[end - 1]!)) continue
    const word = bytes.subarray(start, end)
    const read = usual.decode(word, { stream: isCut && end === bytes.length })
    decoded += read.includes('\ufffd') ? named.decode(word, { stream: true }) : read
    start = end
  }
  return decoded
}

/** Spaces and this punctuation are never part of a longer character, not even in Shift JIS or GB 18030. */
function endsWord(byte: number): boolean {
  return byte < 0x30 || (byte > 0x39 && byte < 0x40)
}
