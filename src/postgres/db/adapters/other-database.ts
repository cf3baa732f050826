import type { Db } from '../port.ts'
import { hasMethod } from './clients.ts'
import { poolOf } from './pool-of.ts'

/** Whether a client's settings show that it isn't on Millrace's database. Hosts show nothing, because a pooler has its own. */
export function isOtherDatabase(client: object, db: Db): boolean {
  const { id } = poolOf(client)
  if (hasMethod(id, 'execProtocol')) return id !== db.pool?.id
  const theirs = nameIn(id)
  // the name under which `testApp` serves its PGlite
  const ours =
    db.driver === 'pglite' ? 'postgres' : nameIn(db.pool?.id ?? { connectionString: db.httpAddress?.().url })
  return theirs !== '' && ours !== '' && theirs !== ours
}

/** Empty if the settings don't say. */
function nameIn({ connectionString, database }: { connectionString?: unknown; database?: unknown }): string {
  if (typeof connectionString !== 'string') return typeof database === 'string' ? database : ''
  return /^postgres(?:ql)?:\/\/[^/]*\/([\w-]+)(?:\?|$)/.exec(connectionString)?.[1] ?? ''
}
