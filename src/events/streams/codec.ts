import { describeError } from '../../base/errors/describe-error.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { jsonTextOf, Serialized } from '../../base/json/json-text-of.ts'
import type { StoredEvent } from './event.ts'

/** Turns the data of a stream's events into JSON text, and back. */
export interface Codec {
  /** Returns one JSON document. */
  encode(data: unknown, type: string): string
  decode(text: string, type: string): unknown
}

/** Plain JSON. It refuses values that JSON would empty, and reads an integer that would be rounded as a string. */
export const jsonCodec: Codec = {
  encode: (data) => jsonTextOf(data, 'data'),
  decode: parseData,
}

/**
 * Encodes with a codec.
 *
 * @throws CODEC_FAILED with the codec's error as its cause
 */
export function encodeWith(codec: Codec, data: unknown, type: string): string {
  if (data instanceof Serialized) return data.text
  try {
    const text: unknown = codec.encode(data, type)
    if (typeof text !== 'string') throw new TypeError('encode returned no text')
    return text
  } catch (error) {
    throw codecError('encode', { type }, error)
  }
}

/**
 * Decodes the data of an event with a codec.
 *
 * @throws CODEC_FAILED with the codec's error as its cause; `details.offset` says where
 */
export function decodeWith(
  codec: Codec,
  { dataText, type, offset }: Pick<StoredEvent, 'dataText' | 'type' | 'offset'>,
): unknown {
  try {
    return codec.decode(dataText, type)
  } catch (error) {
    throw codecError('decode', { type, offset }, error)
  }
}

function codecError(
  what: string,
  details: { type: string } | { type: string; offset: number },
  cause: unknown,
): MillraceError {
  const message = `cannot ${what} the data of an event of type "${details.type}": ${describeError(cause)}`
  return new MillraceError('CODEC_FAILED', message, { details, cause })
}
