import { sql, type SQL } from 'drizzle-orm'
import { childStates, type ChildPage, type ChildRun } from '../../../base/api/children.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { assertLabel } from '../../../base/names/labels.ts'
import { maxNumberedLength } from '../../../work/steps/step-names.ts'
import { firstRows, joinRun } from './run-rows.ts'

/** Which children to list. */
export interface ChildFilter {
  step: string | undefined
  cursor: string | undefined
  limit: number | undefined
}

/** Lists the children of a run's `callMany`. One statement, which reads a page for each state at most. @throws INVALID_INPUT */
export async function listChildren(
  db: Db,
  id: number,
  { step = '', cursor = '0.0', limit = shortPage.default }: ChildFilter,
): Promise<ChildPage> {
  assertLabel(step, 'step', maxNumberedLength)
  assertInteger(limit, 'limit', 1, shortPage.max)
  const [, rank, from] = /^([0-3])\.(\d{1,9})$/.exec(cursor)?.map(Number) ?? []
  if (from === undefined) throw invalidInput('cursor', 'must be the `next` of a page')
  const { fanOuts, fanOutChildren } = db.tables
  const inState = (state: string, at: number): SQL =>
    sql`select ${at}::integer as rank, s.* from ${firstRows(
      sql`select c.index, c.child_id, c.state, c.error from ${fanOutChildren} c
        where c.state between ${state}::text and ${state}::text and c.fan_out_id between o.id and o.id
          and (c.state, c.fan_out_id, c.index) >= (${state}::text, o.id, ${at === 0 ? from : 0}::integer)
        order by c.state, c.fan_out_id, c.index`,
      limit + 1,
    )} s`
  const rows = await runQuery<Omit<ChildRun, 'id'> & { id: string }>(
    db,
    sql`select c.index, o.job, c.child_id::text as id, c.state, ${qualified(db, 'cut_text')}(c.error, 500) as error,
        coalesce(m.id, r.id) is not null as "isKept"
      from ${fanOuts} o
      cross join lateral (
        ${sql.join(childStates.slice(rank).map(inState), sql` union all `)} order by 1, 2 limit ${limit + 1}::integer) c
      ${joinRun(db, sql`c.child_id`)}
      where o.run_id = ${id}::bigint and o.name = ${step}::text
      order by c.rank, c.index`,
  )
  const children = rows.map((row) => ({ ...row, id: Number(row.id) }))
  const { page, next } = pageOf(
    children,
    limit,
    ({ state, index }) => `${childStates.indexOf(state)}.${index + 1}`,
  )
  return { children: page, next }
}
