import type { Review } from './review.ts'

const maxLines = 30

/** Subscriptions from the identity provider are only checked against its settings when they are renewed. One line for each stream and kind. */
export const reviewAgentsOfUsers: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `select s.name, w.tenant is null as for_all, pg_catalog.count(*)::integer as count
      from "${schema}"."webhooks" w join "${schema}"."streams" s on s.id = w.stream_id
      where pg_catalog.starts_with(w.owner, 'user:') and (w.expires_at > pg_catalog.now()) is not false
      group by 1, 2 order by 2 desc, 1`,
  )
  const lines = rows.slice(0, maxLines).map(({ name, for_all: isForAll, count }) => {
    const subject = `agents of your identity provider's users have ${String(count)} ${count === 1 ? 'subscription' : 'subscriptions'} to the stream "${String(name)}"`
    const end = `\`millrace agents close ${String(name)}\` ends all of the stream's subscriptions`
    return isForAll === true
      ? `${subject} without a tenant, and go on getting the events of all tenants, whatever MILLRACE_MCP_TENANT_CLAIM says. ${end}`
      : `${subject} with a tenant, and can only renew if MILLRACE_MCP_TENANT_STREAMS lists that stream. If it is internal, ${end}`
  })
  if (rows.length > maxLines) lines.push(`and ${rows.length - maxLines} more: see \`millrace agents list\``)
  return lines
}
