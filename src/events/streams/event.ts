/** An event to publish, with its data as JSON text. */
export interface NewEvent {
  /** What happened, such as `order.created`: 1 to 256 characters. */
  type: string
  /** One JSON document, stored and delivered byte for byte (outer white space is trimmed). */
  dataText: string
  /**
   * What the event is about. Events with the same key are delivered in order. 1 to 512 characters; absent or null:
   * none.
   */
  key?: string | null
  /** The customer that the event belongs to, by your own id: 1 to 128 characters. */
  tenant?: string | null
  /** Metadata of the event: at most 64 names, 8 KiB in total. */
  headers?: Record<string, string> | null
}

/** A stored event. */
export interface StoredEvent {
  /** Its position in the stream. Offsets only go up, and there can be gaps. */
  offset: number
  type: string
  /** Its ordering key. */
  key: string | null
  /** The customer that it belongs to. */
  tenant: string | null
  /** The data, byte for byte as published. */
  dataText: string
  /** The metadata that it was published with. */
  headers: Record<string, string> | null
  /** When it was published, by the database's clock. Its transaction may have committed later. */
  publishedAt: Date
  /** The same time in microseconds since 1970. Together with the offset, it identifies the event. */
  publishedUs: number
}

/** The epoch of Postgres. */
const year2000Us = Date.UTC(2000) * 1000

/**
 * Converts the time of an event from the output of `timestamptz_send` in hex, which is microseconds since 2000.
 */
export function publishTime(hex: string): Pick<StoredEvent, 'publishedAt' | 'publishedUs'> {
  const publishedUs = year2000Us + Number.parseInt(hex, 16)
  return { publishedAt: new Date(Math.floor(publishedUs / 1000)), publishedUs }
}
