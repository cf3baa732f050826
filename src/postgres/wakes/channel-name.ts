import { MillraceError } from '../../base/errors/millrace-error.ts'
import { byteLengthOf } from '../../base/errors/text.ts'

/** NAMEDATALEN - 1: LISTEN silently truncates longer names, and pg_notify rejects them. */
const maxChannelBytes = 63

/** The channel that wakes readers of a schema's streams and queues. */
export function internalChannel(schema: string): string {
  return `${schema}.wake`
}

/**
 * Checks the name of a user channel: 1 to 63 bytes of UTF-8, without NUL, and not the channel that Millrace uses
 * itself. Names are case-sensitive.
 *
 * @throws INVALID_NAME
 */
export function assertChannelName(channel: string, schema: string): void {
  if (typeof channel !== 'string') refuse('must be a string')
  if (channel === '') refuse('must not be empty')
  if (channel.includes('\0')) refuse('must not contain a NUL')
  if (!channel.isWellFormed()) refuse('must be well-formed Unicode')
  if (byteLengthOf(channel) > maxChannelBytes) refuse(`is longer than ${maxChannelBytes} bytes`)
  if (channel === internalChannel(schema)) refuse('is taken by Millrace itself')
}

function refuse(problem: string): never {
  throw new MillraceError('INVALID_NAME', `the channel name ${problem}`, { details: { field: 'channel' } })
}
