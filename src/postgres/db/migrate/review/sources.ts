import type { Review } from './review.ts'

const maxNamed = 5

/** A customer's source doesn't start the jobs of a declared source (I4). One line for each declared source that has such neighbours. */
export const reviewSources: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `select own.name, own.stream, pg_catalog.count(*)::integer as count,
        pg_catalog.array_to_string((pg_catalog.array_agg(stored.name order by stored.name))[:${maxNamed}], ', ') as names
      from "${schema}"."sources" own join "${schema}"."sources" stored using (provider, stream)
      where own.sealed is null and stored.sealed is not null and stored.tenant is not null
      group by own.name, own.stream order by own.name`,
  )
  return rows.map(({ name, stream, count, names }) => {
    const more = Number(count) > maxNamed ? ` and ${Number(count) - maxNamed} more` : ''
    return `customers' sources (${String(names)}${more}) stop starting the jobs and consumers of your source "${String(name)}". Their events are still stored. To handle them, select app.stream('${String(stream)}').on(…)`
  })
}
