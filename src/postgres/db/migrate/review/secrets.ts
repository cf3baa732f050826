import { firstNames } from '../../../../base/errors/text.ts'
import type { Review } from './review.ts'

const mostNamed = 20

/** Names the owners of unencrypted secrets, and the webhooks whose `headers` hold a credential. */
export const reviewSecrets: Review = async ({ connection, schema }) => {
  async function name(owners: string): Promise<string> {
    const rows = await connection.query(
      `select o.owner, (pg_catalog.count(*) over ())::text as count from (${owners}) o (owner) order by o.owner limit ${mostNamed}`,
    )
    const names = rows.map(({ owner }) => String(owner))
    return firstNames(names, mostNamed, Number(rows[0]?.count ?? 0))
  }
  const plain = (column: string): string => `not pg_catalog.starts_with(${column}, 'v1.'::text)`
  const unencrypted = await name(
    `select id from "${schema}"."webhooks" where ${plain('sealed_auth')} or ${plain('sealed_headers')}
      union select webhook_id from "${schema}"."webhook_secrets" where ${plain('sealed')}
      union select 'queue '::text || name from "${schema}"."queues" where ${plain('target_secret')} or ${plain('target_auth')}
      union select 'source '::text || name from "${schema}"."sources" where ${plain('sealed')}`,
  )
  const inHeaders = await name(
    `select id from "${schema}"."webhooks" where headers -> 'authorization'::text is not null or headers -> 'cookie'::text is not null`,
  )
  return [
    unencrypted &&
      `Secrets are stored unencrypted: ${unencrypted}. They keep working, but storing a new one needs MILLRACE_ENCRYPTION_KEY. Set the same key in every process, first in those that deliver. Then run \`millrace reseal\``,
    inHeaders &&
      `Webhooks have an unencrypted authorization or cookie header: ${inHeaders}. It is still sent, but counts as one of \`secretHeaders\`: no call returns it, and new \`secretHeaders\` replace it. Once every process has MILLRACE_ENCRYPTION_KEY, run \`millrace reseal\``,
  ].filter(Boolean)
}
