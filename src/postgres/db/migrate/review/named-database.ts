import type { Review } from './review.ts'

const move = '`millrace adopt --keep-identity`'
const rename = '`millrace adopt --environment staging`'

/**
 * A named database only works where it was created or adopted (W7). One that has moved stays the original if somebody has
 * migrated, published, sent or worked in its new place. The migration `named_databases_and_watches` has the same condition.
 */
export const reviewNamedDatabase: Review = async ({ connection, schema }) => {
  const identity = `"${schema}"."database_identity"()`
  const rows = await connection.query(
    `select i.environment as name, i.database_identity <> ${identity} as moved,
        coalesce(pg_catalog.starts_with(i.server_history, ${identity} || '/'::text), true)
          or pg_catalog.pg_sequence_last_value('"${schema}"."continued_history"'::regclass) = pg_catalog.hashtextextended(
            pg_catalog.concat_ws(' ', i.server_history, i.gap_through, "${schema}"."server_history"()), 0) & 9223372036854775807
          or exists (select from "${schema}"."workers" w where w.database_identity = ${identity}) as used
      from "${schema}"."installation" i where i.environment is not null`,
  )
  return rows.map(({ name, moved, used }) => {
    const database = `the database "${String(name)}"`
    if (moved !== true)
      return `${database} goes on working here. After a move, a restore or pg_upgrade, it waits for ${move}`
    if (used === true)
      return `${database} was moved or copied since it was named, and is in use here, so it goes on working as the original. If it is a copy, run ${rename}. After another move, it waits for ${move}`
    return `${database} was moved or copied since it was named, and wasn't used here, so it sends no webhook and runs no job. If it is a copy, run ${rename}. Only if it replaces the original, run ${move}`
  })
}
