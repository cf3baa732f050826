import { sql } from 'drizzle-orm'
import { lru, type LRU } from 'tiny-lru'
import type { EventType, JsonSchema } from '../../base/api/event-type.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { budgetFor, type Budget, type Mistake } from '../../base/json/validation/check.ts'
import { compileStored, type Validate } from '../../base/json/validation/compile-schema.ts'
import { findRepeatedName } from '../../base/json/validation/repeated-name.ts'

/** The check for the data of an event type. */
interface TypeCheck {
  mistakeIn(dataText: string, budget: Budget): Mistake | null
  onMismatch: EventType['onMismatch']
  /** About what its first event costs more than the others; 0 after that. */
  compileSteps: number
}

/** The event types of a stream, as this process last read them. */
export interface Catalogue {
  /**
   * The version that the events were checked with, which the database compares; '' if the stream never had types.
   */
  version: string
  checks: ReadonlyMap<string, TypeCheck>
  /** How many bytes its schemas take in memory. */
  size: number
}

/** An event whose data doesn't match the schema of its type. */
export interface Mismatch extends Mistake {
  /** The event's position in the publish. */
  index: number
  type: string
  onMismatch: EventType['onMismatch']
}

const none: Catalogue = { version: '', checks: new Map(), size: 0 }
/**
 * These limits bound the memory. A process that publishes to more streams with types loads some of them again.
 */
const [maxKnown, maxKnownSize] = [1000, 32 * 1024 * 1024]
const knownOf = new WeakMap<Db, LRU<Catalogue>>()

/**
 * The catalogue that this process last read. If it is out of date, the publish finds out. Runs no statement.
 */
export function knownCatalogue(db: Db, stream: string): Catalogue {
  return knownOf.get(db)?.get(stream) ?? none
}

/** Reads the event types of a stream, and remembers them. One statement. */
export async function loadCatalogue(db: Db, stream: string, on: Executor = db): Promise<Catalogue> {
  const { streams, eventTypes } = on.tables
  const [row] = await runQuery<{ version: string | null; types: string }>(
    on,
    sql`select s.catalogue_version::text as version, coalesce((
        select json_agg(json_build_array(t.type, t.schema, t.on_mismatch, t.pattern_bytes)) from ${eventTypes} t
        where t.stream_id = s.id and t.schema is not null), '[]')::text as types
      from ${streams} s where s.name = ${stream}::text`,
  )
  const known = knownOf.get(db) ?? lru<Catalogue>(maxKnown)
  knownOf.set(db, known)
  if (!row?.version) {
    known.delete(stream)
    return none
  }
  const types = JSON.parse(row.types) as [string, JsonSchema, EventType['onMismatch'], number][]
  const checks = new Map<string, TypeCheck>()
  let size = row.types.length
  for (const [type, schema, onMismatch, patternBytes] of types) {
    size += patternBytes
    const compileSteps = patternBytes + 20 * JSON.stringify(schema).length
    checks.set(type, { mistakeIn: checkOfText(schema), onMismatch, compileSteps })
  }
  const catalogue = { version: row.version, checks, size }
  known.set(stream, catalogue)
  while (known.size > 1 && known.values().reduce((sum, one) => sum + one!.size, 0) > maxKnownSize)
    known.evict()
  return catalogue
}

/**
 * Applies a schema to data as it is stored, where an object can have a field twice. The schema is compiled for its
 * first event, because all of a large catalogue would take seconds.
 */
export function checkOfText(schema: JsonSchema): TypeCheck['mistakeIn'] {
  let validate: Validate | undefined
  return (dataText, budget) => {
    validate ??= compileStored(schema)
    return findRepeatedName(dataText) ?? validate(JSON.parse(dataText), budget)
  }
}

/** About 100 ms of work. */
const stepsInTurn = 2_000_000

/**
 * Finds events that don't match the schema of their type. Events of other types may have any data. A large batch may take
 * seconds, so this yields now and then, and no event gets more of the budget than it would alone.
 */
export function* findMismatches(
  { checks }: Catalogue,
  events: readonly { type: string; dataText: string }[],
): Generator<void, Mismatch[]> {
  const mismatches: Mismatch[] = []
  if (checks.size === 0) return mismatches
  let [stepsLeft, sinceYield] = [budgetFor(events.length).steps, 0]
  for (const [index, { type, dataText }] of events.entries()) {
    const check = checks.get(type)
    if (check === undefined) continue
    if (sinceYield > stepsInTurn) {
      sinceYield = 0
      yield
    }
    const given = Math.min(stepsLeft, budgetFor(1).steps)
    const budget = { steps: given }
    const mistake = check.mistakeIn(dataText, budget)
    if (mistake !== null) mismatches.push({ ...mistake, index, type, onMismatch: check.onMismatch })
    stepsLeft -= given - budget.steps
    sinceYield += given - budget.steps + check.compileSteps
    check.compileSteps = 0
  }
  return mismatches
}
