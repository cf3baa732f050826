import { hex } from '@scure/base'

/**
 * The SHA-256 hash of a text in UTF-8, in hex. Node hashes in the calling thread: through WebCrypto's thread pool, a publish
 * with an idempotency key takes a third more CPU time.
 */
export async function sha256Hex(text: string): Promise<string> {
  // Node 20 has no `navigator`. Other runtimes only imitate the module.
  const isNode = globalThis.navigator?.userAgent?.startsWith('Node.js') ?? true
  const node = isNode ? globalThis.process?.getBuiltinModule?.('node:crypto') : undefined
  if (node !== undefined) return node.hash('sha256', text)
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(text))
  return hex.encode(new Uint8Array(digest))
}
