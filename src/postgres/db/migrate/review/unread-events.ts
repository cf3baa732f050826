import type { Review } from './review.ts'

/** Streams with a limit that begin to keep unread events (U2). Millrace's own only count if somebody has set their retention. */
export const reviewUnreadEvents: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `select s.name from "${schema}"."streams" s
      where not s.keep_unread and coalesce(s.retain_age_ms, s.retain_count) is not null
        and (not pg_catalog.starts_with(s.name, 'millrace.') or s.retention_owners <> '{}')
        and s.name not in (
          select pg_catalog.jsonb_path_query(d.declarations, '$.streams[*] ? (@.retention.keepUnread == false)') ->> 'name'
          from "${schema}"."deployments" d where d.state = 'current')
      order by s.name`,
  )
  return rows.map(({ name }) => {
    const stream = String(name)
    return `the stream ${stream} begins to keep expired events that a webhook or a consumer hasn't read, for up to 90 days more. If its retention is a deadline, run \`millrace retention ${stream} --no-keep-unread\` after the upgrade`
  })
}
