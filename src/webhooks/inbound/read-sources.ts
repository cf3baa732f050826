import { sql, type SQL } from 'drizzle-orm'
import { longPage } from '../../base/api/page-sizes.ts'
import type { Source, SourceDefinition } from '../../base/api/source.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { pageOf } from '../../postgres/db/page-of.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { recently } from './rejections.ts'

/** Which page of the list to return. */
export interface SourceRange {
  /** The `next` of the page before. */
  after?: string | undefined
  /** 1 to 500, default 100. */
  limit?: number | undefined
}

/** A page of sources. */
export interface SourcePage {
  sources: Source[]
  /** Null: this was the last page. */
  next: string | null
}

/** A source whose secrets are in the database. */
export interface StoredSource extends SourceDefinition {
  sealed: string
  version: string
}

const definition = sql`'name', s.name, 'provider', s.provider, 'stream', s.stream, 'tenant', s.tenant, 'hmac', s.hmac,
  'endpointId', s.endpoint_id`

export function noSource(): MillraceError {
  return new MillraceError('NOT_FOUND', 'there is no source with this name')
}

/** Returns a source or undefined for each name. One statement. */
export async function findStoredSources(
  db: Db,
  names: readonly string[],
): Promise<(StoredSource | undefined)[]> {
  const found = await selectSources<StoredSource>(
    db,
    sql`'sealed', s.sealed, 'version', s.version`,
    sql`s.name = any(${textArray(names)}) and s.sealed is not null`,
  )
  return names.map((name) => found.find((source) => source.name === name))
}

/** One statement. @throws NOT_FOUND, INVALID_NAME */
export async function getSource(db: Db, name: string): Promise<Source> {
  assertReadableName('source', name)
  const [source] = await selectSources<Source>(db, activity(db), sql`s.name = ${name}::text`)
  if (source === undefined) throw noSource()
  return source
}

/** Lists sources by name. One statement. */
export async function listSources(
  db: Db,
  { after, limit = longPage.default }: SourceRange = {},
): Promise<SourcePage> {
  if (after !== undefined) assertReadableName('cursor', after)
  assertInteger(limit, 'limit', 1, longPage.max)
  const range = sql`s.name collate "C" > ${after ?? ''}::text order by s.name collate "C" limit ${limit + 1}::integer`
  const { page, next } = pageOf(
    await selectSources<Source>(db, activity(db), range),
    limit,
    ({ name }) => name,
  )
  return { sources: page, next }
}

async function selectSources<Row>(db: Db, fields: SQL, range: SQL): Promise<Row[]> {
  const rows = await runQuery<{ source: string }>(
    db,
    sql`select json_build_object(${definition}, ${fields})::text as source from ${db.tables.sources} s where ${range}`,
  )
  return rows.map(({ source }) => JSON.parse(source) as Row)
}

function activity({ tables: { events, streams, sourceRejections } }: Db): SQL {
  const lastEvents = (condition: SQL): SQL => sql`(
    select coalesce(json_agg(json_build_object('offset', e."offset", 'type', e.type,
      'publishedAt', ${isoText(sql`e.published_at`)}) order by e."offset" desc), '[]')
    from (
      select e.* from (
        select e."offset", e.type, e.published_at, e.headers, e.origin from ${events} e
        where e.stream_id = (select t.id from ${streams} t where t.name = s.stream) and ${condition}
          and e."offset" > (select t.starts_after from ${streams} t where t.name = s.stream)
        order by e."offset" desc limit 1000) e
      where e.origin = concat('source:', s.name)
        or e.origin = 'unknown' and starts_with(e.headers::text, concat('{"source":"', s.name, '",'))
      order by e."offset" desc limit 5) e)`
  return sql`'declared', s.sealed is null,
    'lastEvents', case when s.tenant is null then ${lastEvents(sql`true`)} else ${lastEvents(sql`e.tenant = s.tenant`)} end,
    'rejections', (
      select coalesce(json_agg(json_build_object('reason', r.reason, 'detail', r.detail, 'count', r."count",
        'lastAt', ${isoText(sql`r.last_at`)}) order by r.last_at desc), '[]')
      from ${sourceRejections} r where r.source = s.name and r.last_at > ${recently})`
}
