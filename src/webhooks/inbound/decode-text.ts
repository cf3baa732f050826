import { MillraceError } from '../../base/errors/millrace-error.ts'
import { charsetOfMark, decoderFor } from '../sending/charset.ts'

/**
 * Bytes as text, without a byte order mark. Nobody signs the Content-Type, so its charset only counts for what isn't UTF-8.
 *
 * @throws BAD_REQUEST
 */
export function decodeText(bytes: Uint8Array, charset: string | undefined): string {
  const named = charsetOfMark(bytes) ?? charset
  // UTF-16 is often valid UTF-8 too, but with NULs
  const text = (bytes.includes(0) ? undefined : tryToDecode(bytes)) ?? tryToDecode(bytes, named)
  // with an older compatibility date, workerd lets half a surrogate pair pass in UTF-16
  if (!text?.isWellFormed()) throw new MillraceError('BAD_REQUEST', 'the body is not valid in its charset')
  return text
}

/** Rewrites the escapes of a form in another charset, because `URLSearchParams` reads all of them as UTF-8. */
export function withUtf8Escapes(form: string, charset: string | undefined): string {
  if (charset === undefined || /^utf-?8$/i.test(charset)) return form
  return form.replace(/[^&=]+/g, (part) => {
    if (!/%[89a-f]/i.test(part) || /[\u0080-\uffff]/.test(part)) return part
    const binary = part
      .replaceAll('+', ' ')
      .replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    return encodeURIComponent(
      decodeText(
        Uint8Array.from(binary, (byte) => byte.charCodeAt(0)),
        charset,
      ),
    )
  })
}

function tryToDecode(bytes: Uint8Array, charset?: string): string | undefined {
  const decoder = decoderFor(charset, { fatal: true })
  try {
    return decoder.decode(bytes, { stream: charset !== undefined }) + decoder.decode()
  } catch {
    return undefined
  }
}
