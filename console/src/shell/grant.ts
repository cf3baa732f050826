import { createContext, useContext } from 'react'
import type { Grant, Scope } from '../api.ts'

/** What the session may do. */
export const GrantContext = createContext<Grant>({
  scopes: [],
  streams: null,
  streamPrefix: null,
  tenant: null,
})

/** The tenant that the session's key is bound to; null: it sees everything. */
export function useOwnTenant(): string | null {
  return useContext(GrantContext).tenant
}

/** Whether the session reaches more than one tenant's data, or some streams. */
export function useSeesAll(): boolean {
  const { tenant, streamPrefix } = useContext(GrantContext)
  return tenant === null && streamPrefix === null
}

/** Whether the session reaches this stream. */
export function useReaches(stream: string): boolean {
  const { streams, streamPrefix } = useContext(GrantContext)
  return stream.startsWith(streamPrefix ?? '') && (streams?.includes(stream) ?? true)
}

/** Asks whether the session has all of these scopes. */
export function useMay(): (...needed: Scope[]) => boolean {
  const { scopes } = useContext(GrantContext)
  return (...needed) => needed.every((scope) => scopes.includes(scope))
}
