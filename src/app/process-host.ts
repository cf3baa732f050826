import type { Host } from './platform.ts'

const none = {}

/** A host of which only the environment variables are known. */
export function processHost(): Host {
  return { env: globalThis.process?.env ?? none }
}
