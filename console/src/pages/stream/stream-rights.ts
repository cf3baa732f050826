import { useContext } from 'react'
import { GrantContext, useReaches } from '../../shell/grant.ts'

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
  const { scopes, tenant } = useContext(GrantContext)
  const isReached = useReaches(stream)
  const mayManage = isReached && tenant === null && scopes.includes('manage')
  return {
    mayPublish: isReached && scopes.includes('publish') && !isOwnStream(stream),
    mayManage,
    mayDescribe: mayManage && !isOwnStream(stream),
  }
}
