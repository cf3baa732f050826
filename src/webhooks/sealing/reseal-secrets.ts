import { sql, type SQLWrapper } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import {
  openSecretHeaders,
  splitHeaders,
  storesCredentials,
  type StoredHeaders,
} from './credential-headers.ts'
import type { Sealer } from './seal.ts'
import { credentialsContext, originOf, sealCredentials, type CredentialKind } from './stored-credentials.ts'
import { openSecret, sealSecret } from './stored-secret.ts'

/** The result of {@link resealSecrets}. */
export interface ResealReport {
  /** Secrets that are now encrypted with the current key, and weren't before. */
  resealed: number
  /** Secrets that already were. */
  current: number
  /** Webhooks, queues and sources with a secret whose key isn't known here. It stays as it is. */
  unreadable: string[]
}

/** How many rows a step reads and writes, so that none holds locks for long. */
const stepRows = 200

/**
 * Encrypts all signing secrets and credentials of webhooks, queue targets and sources again that use a previous master key
 * or are unencrypted, and moves credentials from webhooks' `headers` to their secret headers. Two statements per step, and
 * one for each changed credential. You can stop and repeat it, and run it while workers deliver, as long as they know the
 * current key, too.
 */
export async function resealSecrets(
  db: Db,
  sealer: Sealer,
  options: { signal?: AbortSignal } = {},
): Promise<ResealReport> {
  const report: ResealReport = { resealed: 0, current: 0, unreadable: [] }
  for (const store of storesOf(db)) {
    let after = ''
    while (options.signal?.aborted !== true) {
      const rows = await store.read(after)
      const stale = rows.filter(({ sealed }) => sealer.isStale(sealed))
      report.current += rows.length - stale.length
      report.resealed += await store.replace(await resealed(stale, sealer, report))
      const last = rows.at(-1)
      if (last === undefined || rows.length < stepRows) break
      after = last.id
    }
  }
  report.resealed += await moveCredentialHeaders(db, sealer, options.signal)
  return report
}

/** Returns how many webhooks it has changed. It skips those whose secret headers can't be decrypted. */
async function moveCredentialHeaders(db: Db, sealer: Sealer, signal?: AbortSignal): Promise<number> {
  let count = 0
  let after = ''
  while (signal?.aborted !== true) {
    const rows = await runQuery<StoredHeaders>(
      db,
      sql`select id, headers::text as headers, sealed_headers as sealed from ${db.tables.webhooks}
        where id > ${after}::text and ${storesCredentials(sql`headers`)} order by id limit ${stepRows}::integer`,
    )
    for (const row of rows) count += await moveHeadersOf(db, sealer, row)
    if (rows.length < stepRows) break
    after = rows.at(-1)!.id
  }
  return count
}

/** If somebody else has changed the headers in the meantime, they stay as they are. */
async function moveHeadersOf(db: Db, sealer: Sealer, stored: StoredHeaders): Promise<number> {
  const { id, headers, sealed } = stored
  const secret = await openSecretHeaders(sealer, stored).catch(() => null)
  if (secret === null) return 0
  const { ordinary } = splitHeaders(JSON.parse(headers) as Record<string, string>)
  const rows = await runQuery(
    db,
    sql`update ${db.tables.webhooks} set headers = ${JSON.stringify(ordinary)}::text::json,
        secret_header_names = ${JSON.stringify(Object.keys(secret))}::text::json,
        sealed_headers = ${await sealCredentials(sealer, secret, id, 'headers')}::text,
        credentials_origin = ${originOf(sql`url`)}
      where id = ${id}::text and headers::text = ${headers}::text and sealed_headers is not distinct from ${sealed}::text
      returning 1 as moved`,
  )
  return rows.length
}

/** A place that holds secrets. */
interface Store {
  read(after: string): Promise<StoredSecret[]>
  /** Returns how many it replaced. */
  replace(made: readonly Resealed[]): Promise<number>
}

function storesOf(db: Db): Store[] {
  const webhooks = { table: db.tables.webhooks, key: sql`id`, prefix: '' }
  return [
    { read: (after) => readSecrets(db, after), replace: (made) => replaceSecrets(db, made) },
    credentialsIn(db, { ...webhooks, column: sql`sealed_auth`, kind: 'auth' }),
    credentialsIn(db, { ...webhooks, column: sql`sealed_headers`, kind: 'headers' }),
    credentialsIn(db, {
      table: db.tables.queues,
      key: sql`name`,
      prefix: 'queue ',
      column: sql`target_auth`,
      kind: 'auth',
    }),
  ]
}

interface CredentialsColumn extends Record<'table' | 'key' | 'column', SQLWrapper> {
  /** Comes before the key in the owner's name. */
  prefix: string
  kind: CredentialKind
}

function credentialsIn(db: Db, { table, key, column, prefix, kind }: CredentialsColumn): Store {
  return {
    async read(after) {
      const rows = await runQuery<{ id: string; sealed: string }>(
        db,
        sql`select ${key} as id, ${column} as sealed from ${table}
          where ${key} > ${after}::text and ${column} is not null order by ${key} limit ${stepRows}::integer`,
      )
      return rows.map((row) => ({ ...row, owner: credentialsContext(prefix + row.id, kind) }))
    },
    // one row at a time, because workers lock several of these rows, and could deadlock with a batch
    async replace(made) {
      let count = 0
      for (const { id, old, sealed } of made) {
        const rows = await runQuery(
          db,
          sql`update ${table} set ${column} = ${sealed}::text
            where ${key} = ${id}::text and ${column} = ${old}::text returning 1 as replaced`,
        )
        count += rows.length
      }
      return count
    },
  }
}

interface StoredSecret {
  id: string
  /**
   * The owner of the secret, which is its encryption context: the id of the webhook, or `queue` or `source` and
   * a name.
   */
  owner: string
  sealed: string
}

interface Resealed {
  id: string
  old: string
  sealed: string
}

async function readSecrets(db: Db, after: string): Promise<StoredSecret[]> {
  const { webhookSecrets, queues, sources } = db.tables
  return runQuery<{ id: string; owner: string; sealed: string }>(
    db,
    sql`select s.id, s.owner, s.sealed from (
        select k.id, k.webhook_id as owner, k.sealed from ${webhookSecrets} k
        union all
        select 'queue ' || q.name, 'queue ' || q.name, q.target_secret from ${queues} q where q.target_secret is not null
        union all
        select 'source ' || o.name, 'source ' || o.name, o.sealed from ${sources} o where o.sealed is not null
      ) s where s.id > ${after}::text order by s.id limit ${stepRows}::integer`,
  )
}

async function resealed(
  stale: readonly StoredSecret[],
  sealer: Sealer,
  report: ResealReport,
): Promise<Resealed[]> {
  const made: Resealed[] = []
  for (const { id, owner, sealed } of stale) {
    const secret = await openOrNull(sealer, sealed, owner)
    if (secret === null) report.unreadable.push(owner)
    else made.push({ id, old: sealed, sealed: await sealSecret(sealer, secret, owner) })
  }
  return made
}

async function openOrNull(sealer: Sealer, sealed: string, owner: string): Promise<string | null> {
  try {
    return await openSecret(sealer, sealed, owner)
  } catch {
    return null
  }
}

/** If somebody else has changed a secret in the meantime, it stays as it is. */
async function replaceSecrets(db: Db, made: readonly Resealed[]): Promise<number> {
  if (made.length === 0) return 0
  const [row] = await runQuery<{ count: string }>(
    db,
    sql`with made as (
        select * from json_to_recordset(${JSON.stringify(made)}::text::json) as n (id text, old text, sealed text)
      ), of_webhooks as (
        update ${db.tables.webhookSecrets} k set sealed = n.sealed
        from made n where k.id = n.id and k.sealed = n.old returning 1
      ), of_queues as (
        update ${db.tables.queues} q set target_secret = n.sealed
        from made n where 'queue ' || q.name = n.id and q.target_secret = n.old returning 1
      ), of_sources as (
        update ${db.tables.sources} o set sealed = n.sealed, version = gen_random_uuid()
        from made n where 'source ' || o.name = n.id and o.sealed = n.old returning 1
      ) select ((select count(*) from of_webhooks) + (select count(*) from of_queues)
        + (select count(*) from of_sources))::text as count`,
  )
  return toNumber(row?.count)
}
