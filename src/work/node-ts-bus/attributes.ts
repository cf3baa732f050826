import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { isObject } from '../../base/json/is-object.ts'
import { failureHeader } from './failure.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'

/** The attributes of a bus message, as every version of the bus has them. */
export interface BusAttributes {
  correlationId?: string
  attributes: AttributeMap
  stickyAttributes: AttributeMap
}

/** Undefined values are not sent. */
export type AttributeMap = Record<string, string | number | boolean | undefined>

/**
 * The headers for a message's attributes: `correlationId` as it is, `attributes` and `stickyAttributes` as JSON.
 * Empty ones get no header.
 */
export function encodeAttributes(from: Partial<BusAttributes> | undefined): Record<string, string> | null {
  const headers: Record<string, string> = {}
  if (from?.correlationId !== undefined) headers.correlationId = from.correlationId
  for (const name of ['attributes', 'stickyAttributes'] as const) {
    const map = from?.[name] ?? {}
    if (Object.keys(map).length > 0) headers[name] = jsonTextOf(map, name)
  }
  return Object.keys(headers).length > 0 ? headers : null
}

/**
 * The attributes in a message's headers. If it was published outside the bus, its own headers become attributes.
 */
export function decodeAttributes(headers: Record<string, string> | null): BusAttributes {
  const { correlationId, attributes, stickyAttributes, [failureHeader]: _, ...others } = headers ?? {}
  return {
    ...(correlationId === undefined ? {} : { correlationId }),
    attributes: { ...others, ...decodeMap('attributes', attributes) },
    stickyAttributes: decodeMap('stickyAttributes', stickyAttributes),
  }
}

/** If a header of that name has other content, it came from outside, and becomes an ordinary attribute. */
function decodeMap(name: string, text: string | undefined): AttributeMap {
  if (text === undefined) return {}
  const map = unlessThrown((): unknown => JSON.parse(text))
  return isObject(map) ? (map as AttributeMap) : { [name]: text }
}
