import type { Db } from '../../src/postgres/db/port.ts'

/**
 * Hides from `migrate` who is in its way, so that it keeps asking for its locks. Otherwise it waits outside of their queue
 * once a test's transaction is two seconds old, and a test that looks for it there depends on the machine's speed.
 */
export function alwaysQueuing(db: Db): Db {
  const connectDirect: Db['connectDirect'] = async (options) => {
    const connection = await db.connectDirect(options)
    return {
      ...connection,
      query: async (text, values) => (text.includes('pg_locks') ? [] : connection.query(text, values)),
    }
  }
  return { ...db, connectDirect }
}
