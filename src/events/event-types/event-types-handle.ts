import type { Calls } from '../../postgres/db/calls.ts'
import { sql } from 'drizzle-orm'
import {
  eventTypeBody,
  type CheckedType,
  type EventType,
  type EventTypeFields,
  type GivenEventType,
} from '../../base/api/event-type.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { withJsonSchema } from '../../base/json/standard-schema.ts'
import { storableJson } from '../../base/json/storable-json.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { compileSchema } from '../../base/json/validation/compile-schema.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { assertReadableName, assertSharedName } from '../../base/names/names.ts'
import { checkRecent } from './check-recent.ts'

const maxJsonBytes = 64 * 1024
/** Every process that publishes to the stream keeps all of them in memory. */
const maxTypes = 1000
/** The limit for all schemas and examples of a stream, and for those that the API's description includes. */
const maxCatalogueBytes = 4 * 1024 * 1024
/** Of what the patterns of a stream's schemas take in memory: they are made into far more than they are long. */
const maxPatternBytes = 16 * 1024 * 1024

/** The catalogue of a stream: its event types, and the schemas that their data must match. */
export interface EventTypes {
  /**
   * Returns all event types of a stream, sorted by name. The list is empty if the stream doesn't exist.
   *
   * One statement.
   *
   * @example
   * const types = await app.store.eventTypes.list('orders')
   */
  list(stream: string, options?: TxOption): Promise<EventType[]>
  /**
   * Checks a stream's recent events against today's schemas, including events from SQL. Returns a result for each type
   * that has a schema, sorted by name, and then one for each type that has events but no description, as after a typo. It looks at the newest 1,000 events, if they are at most seven days old.
   *
   * One statement.
   *
   * @example
   * const checked = await app.store.eventTypes.check('orders')
   */
  check(stream: string, options?: TxOption): Promise<CheckedType[]>
  /**
   * Describes an event type, or replaces its description, and returns the type. From then on, every process checks new
   * events against its schema. Existing events stay as they are.
   *
   * One statement.
   *
   * - The schema is a JSON Schema (draft 2020-12). A `$ref` has to refer to the same schema, as in `#/$defs/address`.
   * - `nullable: true` of OpenAPI 3.0 allows null. `readOnly`, `writeOnly` and `discriminator` change no check.
   * - Of a schema of Zod 4 or ArkType, the JSON Schema is stored, so refinements, transforms and defaults don't apply.
   *   A schema that can't give one is refused.
   * - These formats are checked: `date`, `time`, `date-time`, `email`, `hostname`, `ipv4`, `ipv6`, `uri` and `uuid`.
   *   They accept what Zod, Valibot and ArkType accept, which is more than their RFCs do, such as a space in a URL.
   * - A `pattern` is a JavaScript regular expression. It can have lookaround and backreferences, but no flags.
   * - An event is invalid if an object in it has the same field twice: the schema could only check one of the values,
   *   and receivers may read the other. It is also invalid if the schema has so many branches that the check takes too
   *   long.
   *
   * Types that an app declares count towards a stream's limits, but are never refused because of them.
   *
   * @example
   * await app.store.eventTypes.set('invoices', 'invoice.paid', {
   *   schema: { type: 'object', required: ['total'] },
   *   example: { total: 99 },
   * })
   * @throws INVALID_NAME; INVALID_INPUT if the schema is invalid, or the example doesn't match it
   */
  set(stream: string, type: string, fields?: GivenEventType, options?: TxOption): Promise<EventType>
  /**
   * Removes the description of a type. Its events may then have any data.
   *
   * @example
   * await app.store.eventTypes.remove('invoices', 'invoice.paid')
   * @throws NOT_FOUND
   */
  remove(stream: string, type: string, options?: TxOption): Promise<void>
}

export const eventTypeCalls: Calls<EventTypes> = {
  set: { options: 3, wakes: 'nobody' },
  remove: { options: 2, wakes: 'nobody' },
  list: { options: 1 },
  check: { options: 1 },
}

/** Runs no statement. */
export function createEventTypes(db: Db): EventTypes {
  return {
    list: (stream, options) => listTypes(db, stream, options),
    check: (stream, options) => checkTypes(db, stream, options),
    set: (stream, type, fields, options) => setType(db, { stream, type }, fields, options),
    remove: (stream, type, options) => removeType(db, { stream, type }, options),
  }
}

/** As text, because drivers would parse the JSON of a schema, and some of them format it differently. */
const typeJson = sql`json_build_object('type', t.type, 'description', t.description, 'schema', t.schema,
  'example', t.example, 'version', t.version, 'deprecated', t.deprecated, 'onMismatch', t.on_mismatch,
  'updatedAt', ${isoText(sql`t.updated_at`)})`

/** The size of an event type, as an SQL expression. */
const typeBytes = sql`coalesce(octet_length(t.schema::text), 0) + coalesce(octet_length(t.example::text), 0)`

/** An event type with its stream. */
export interface StreamEventType extends EventType {
  stream: string
}

/**
 * Lists the event types of all streams whose names begin with the prefix, for the API's description: the first
 * 1000, or 4 MiB. One statement.
 */
export async function listAllTypes(db: Db, streamPrefix: string): Promise<StreamEventType[]> {
  const { eventTypes, streams } = db.tables
  const rows = await runQuery<{ stream: string; type: string }>(
    db,
    sql`select t.stream, ${typeJson}::text as type from (
        select s.name as stream, t.*, sum(${typeBytes}) over (order by s.name collate "C", t.type collate "C") as bytes
        from ${eventTypes} t join ${streams} s on s.id = t.stream_id
        where starts_with(s.name, ${streamPrefix}::text)
        order by s.name collate "C", t.type collate "C" limit ${maxTypes}::integer
      ) t where t.bytes <= ${maxCatalogueBytes}::bigint order by t.stream collate "C", t.type collate "C"`,
  )
  return rows.map(({ stream, type }) => ({ stream, ...(JSON.parse(type) as EventType) }))
}

async function listTypes(db: Db, stream: string, options: TxOption = {}): Promise<EventType[]> {
  assertReadableName('stream', stream)
  const on = executorFor(db, options)
  const { eventTypes, streams } = on.tables
  const [row] = await runQuery<{ types: string }>(
    on,
    sql`select coalesce(json_agg(${typeJson} order by t.type collate "C"), '[]')::text as types
      from ${eventTypes} t join ${streams} s on s.id = t.stream_id where s.name = ${stream}::text`,
  )
  return JSON.parse(row?.types ?? '[]') as EventType[]
}

async function checkTypes(db: Db, stream: string, options: TxOption = {}): Promise<CheckedType[]> {
  assertReadableName('stream', stream)
  return checkRecent(executorFor(db, options), stream)
}

interface TypeId {
  stream: string
  type: string
}

async function setType(
  db: Db,
  { stream, type }: TypeId,
  given: GivenEventType = {},
  options: TxOption = {},
): Promise<EventType> {
  assertSharedName('stream', stream)
  const fields = withJsonSchema(given)
  assertEventType(type, fields)
  const { description = '', version = null, deprecated = false, onMismatch = 'refuse' } = fields
  // before the first await: that is how a batch recognizes its calls
  const on = executorFor(db, options)
  const { schema, example, patternBytes } = await jsonOf(fields)
  const bytes = new TextEncoder().encode(`${schema ?? ''}${example ?? ''}`).length
  const { eventTypes, streams } = on.tables
  const [row] = await runQuery<{ type: string }>(
    on,
    sql`with s as (
        insert into ${streams} (name, catalogue_version, retention_owners) values (${stream}::text, gen_random_uuid(), '{}')
        on conflict (name) do update set catalogue_version = excluded.catalogue_version
        returning id
      )
      insert into ${eventTypes} as t
        (stream_id, type, description, schema, example, version, deprecated, on_mismatch, pattern_bytes)
      select s.id, ${type}::text, ${description}::text, ${schema}::text::json, ${example}::text::json,
        ${version}::text, ${deprecated}::boolean, ${onMismatch}::text, ${patternBytes}::integer
      from s cross join lateral ${qualified(on, 'measure_types')}(s.id, ${type}::text) others
      where others.o_count < ${maxTypes}::integer
        and others.o_bytes + ${bytes}::integer <= ${maxCatalogueBytes}::integer
        and others.o_pattern_bytes + ${patternBytes}::integer <= ${maxPatternBytes}::integer
      on conflict (stream_id, type) do update set
        description = excluded.description, schema = excluded.schema, example = excluded.example,
        version = excluded.version, deprecated = excluded.deprecated, on_mismatch = excluded.on_mismatch,
        pattern_bytes = excluded.pattern_bytes, updated_at = clock_timestamp()
      returning ${typeJson}::text as type`,
  )
  if (row === undefined)
    throw new MillraceError(
      'CONFLICT',
      `the stream would have more than ${maxTypes} event types, 4 MiB of them, or too many long patterns`,
    )
  return JSON.parse(row.type) as EventType
}

/** @throws INVALID_INPUT */
export function assertEventType(type: string, fields: Partial<EventTypeFields>): void {
  assertLabel(type, 'type', 256)
  // its schema would check no event
  if (type.endsWith('*')) throw invalidInput('type', 'must be a single type, not a pattern')
  parseBody(eventTypeBody, fields)
}

/** Checks the schema and the example, and returns them as they are stored. */
export async function jsonOf({ schema = null, example = null }: Partial<EventTypeFields>) {
  const stored = { schema: storedText(schema, 'schema'), example: storedText(example, 'example') }
  let patternBytes = 0
  if (schema !== null) {
    const validate = compileSchema(schema)
    ;({ patternBytes } = validate)
    const mistake = validate(JSON.parse(stored.example ?? 'null'))
    if (example !== null && mistake !== null)
      throw invalidInput(`example${mistake.path}`, `breaks the schema: it ${mistake.problem}`)
  }
  return { ...stored, patternBytes }
}

function storedText(value: unknown, field: string): string | null {
  if (value === null) return null
  const text = storableJson(jsonTextOf(value, field), field)
  if (isLongerThan(text, maxJsonBytes)) throw invalidInput(field, `has more than ${maxJsonBytes} bytes`)
  return text
}

/** The version changes even if no type is left, because other processes may still know the removed one. */
async function removeType(db: Db, { stream, type }: TypeId, options: TxOption = {}): Promise<void> {
  assertSharedName('stream', stream)
  const on = executorFor(db, options)
  const { eventTypes, streams } = on.tables
  const rows = await runQuery(
    on,
    sql`with gone as (
        delete from ${eventTypes} t using ${streams} s
        where s.id = t.stream_id and s.name = ${stream}::text and t.type = ${type}::text returning t.stream_id
      )
      update ${streams} s set catalogue_version = gen_random_uuid() from gone where s.id = gone.stream_id returning s.id`,
  )
  if (rows.length === 0) throw new MillraceError('NOT_FOUND', 'the stream has no such event type')
}
