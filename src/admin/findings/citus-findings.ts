import type { Finding } from '../../base/api/diagnosis.ts'
import { findCitusProblem } from '../../postgres/db/migrate/citus-state.ts'
import type { Db } from '../../postgres/db/port.ts'

/** A Citus cluster that could commit the app's writes without Millrace's. */
export async function citusCommits(db: Db): Promise<Finding[]> {
  const text = await findCitusProblem(db)
  return text === null ? [] : [{ level: 'fail', topic: 'citus', text }]
}
