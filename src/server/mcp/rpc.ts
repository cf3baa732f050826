import { decodeBase64 } from '../../webhooks/signing/base64.ts'
import { smallBodyBytes, readBody } from '../http/body.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { isObject } from '../../base/json/is-object.ts'
import { parseJson } from '../../base/json/scan.ts'
import { RpcError } from './rpc-error.ts'

/** A message of the client. */
export interface RpcMessage {
  /** Null: a notification, which gets no response. */
  id: string | number | null
  method: string
  params: Record<string, unknown>
  /** The whole message as it was sent. */
  text: string
}

/** The version that this implements. */
export const currentVersion = '2026-07-28'
/** Older versions, whose clients begin with `initialize`; the newest first. */
export const olderVersions = ['2025-11-25', '2025-06-18', '2025-03-26'] as const

const metaPrefix = 'io.modelcontextprotocol/'

/** Reads the single message of a request. @throws RpcError */
export async function readMessage(request: Request): Promise<RpcMessage> {
  const { text } = await readBody(request, { maxBytes: smallBodyBytes })
  const message = unlessThrown(() => parseJson(text, 'body'))
  if (message === undefined) throw new RpcError('ParseError', {}, 400)
  if (!isObject(message)) throw new RpcError('InvalidRequest', {}, 400)
  const { id = null, method, params = {} } = message
  const isId = id === null || typeof id === 'string' || typeof id === 'number'
  if (!isId || typeof method !== 'string' || !isObject(params)) throw new RpcError('InvalidRequest', {}, 400)
  return { id, method, params, text }
}

/**
 * Checks the protocol's version, and that the headers match the message.
 *
 * @throws RpcError
 */
export function assertProtocol(headers: Headers, { method, params }: RpcMessage): void {
  const announced = headers.get('mcp-protocol-version')
  const meta = isObject(params._meta) ? params._meta : {}
  const version = meta[`${metaPrefix}protocolVersion`]
  const isOlder = announced === null || (olderVersions as readonly string[]).includes(announced)
  if (method === 'initialize' || (version === undefined && isOlder)) return
  if (version !== undefined && version !== announced) throw mismatch('MCP-Protocol-Version')
  if (announced !== currentVersion)
    throw new RpcError(
      'UnsupportedProtocolVersion',
      { supported: [currentVersion, ...olderVersions], requested: announced },
      400,
    )
  if (version === undefined || !isObject(meta[`${metaPrefix}clientCapabilities`]))
    throw new RpcError('InvalidParams', { detail: '_meta lacks the version or the capabilities' }, 400)
  if (headers.get('mcp-method') !== method) throw mismatch('Mcp-Method')
  const name = decoded(headers.get('mcp-name'))
  // some clients leave it out for calls that name an event
  if (
    typeof params.name === 'string' &&
    name !== params.name &&
    (name !== null || !method.startsWith('events/'))
  )
    throw mismatch('Mcp-Name')
}

function mismatch(header: string): RpcError {
  return new RpcError('HeaderMismatch', { header }, 400)
}

/** A value that a header can't carry is sent as base64. */
function decoded(value: string | null): string | null {
  const encoded = /^=\?base64\?(.*)\?=$/.exec(value ?? '')?.[1]
  const bytes = encoded === undefined ? null : decodeBase64(encoded)
  return bytes === null ? value : new TextDecoder().decode(bytes)
}

/** The text of a result. @param verbatim members as JSON text, which are sent byte for byte */
export function resultText(members: object = {}, verbatim: Record<string, string> = {}): string {
  const rest = Object.entries(verbatim).map(([name, text]) => `,"${name}":${text}`)
  return `${JSON.stringify({ resultType: 'complete', ...members }).slice(0, -1)}${rest.join('')}}`
}
