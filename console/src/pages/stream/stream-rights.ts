import { useContext } from 'react'
import { GrantContext } from '../../shell/grant.ts'

interface StreamRights {
  mayPublish: boolean
  /** Its retention, and erasing its events. */
  mayManage: boolean
  /** Its event types, and whether agents may read it. */
  mayDescribe: boolean
}

/** Only Millrace writes to these streams. */
export function isOwnStream(stream: string): boolean {
  return stream.startsWith('millrace.')
}

/** What the session may change in a stream. */
export function useStreamRights(stream: string): StreamRights {
  const { scopes, streams, streamPrefix, tenant } = useContext(GrantContext)
  const isReached = stream.startsWith(streamPrefix ?? '') && (streams?.includes(stream) ?? true)
  const mayManage = isReached && tenant === null && scopes.includes('manage')
  return {
    mayPublish: isReached && scopes.includes('publish') && !isOwnStream(stream),
    mayManage,
    mayDescribe: mayManage && !isOwnStream(stream),
  }
}
