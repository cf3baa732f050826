import { sql } from 'drizzle-orm'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { audited, type ByOption } from './audit.ts'

/**
 * Opens a stream to AI agents, or closes it, which ends their subscriptions. Creates the stream if needed. One
 * statement.
 *
 * @throws INVALID_NAME
 */
export async function openToAgents(
  db: Db,
  stream: string,
  open: boolean,
  options: TxOption & ByOption = {},
): Promise<void> {
  assertSharedName('stream', stream)
  const on = executorFor(db, options)
  const { streams, webhooks } = on.tables
  await runQuery(
    on,
    sql`with configured as (
        insert into ${streams} (name, agents, retention_owners) values (${stream}::text, ${open}::boolean, '{}')
        on conflict (name) do update set agents = excluded.agents returning id, agents
      ), ended as (
        delete from ${webhooks} w using configured c
        where w.stream_id = c.id and w.owner is not null and not c.agents returning w.id, w.stream_id, w.tenant
      )
      select ${audited(on, 'webhook.deleted', 'ended', options.by)} as audited from configured`,
  )
}
