import { neon, neonConfig } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-serverless'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { ofCreateNeonFetchDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'
import { uncached } from '../../../base/ports/uncached.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import type { Db, DrizzlePg } from '../port.ts'
import { createSettingsGuard } from '../settings-guard.ts'
import { gatewayAddress } from './gateway-address.ts'
import { lazyNeonClient, type NeonClient } from './neon-client.ts'
import type { NeonFetchOptions } from './neon-http.ts'
import { sendBatch } from './neon-http-batch.ts'
import { guardedQuery, withTimeLimit } from './neon-settings.ts'
import type { PgQuery } from './pg-query.ts'
import { storeClosed } from './store-closed.ts'

/**
 * A Neon database over HTTP, like {@link createNeonHttpDb}. The difference is in raw queries of `drizzle`:
 * `execute` returns the rows themselves, and only booleans, numbers and JSON are decoded.
 *
 * It refuses an ordinary Postgres address before it sends anything.
 *
 * @throws INVALID_SETTING if the schema's name or the gateway is invalid
 */
export function createNeonFetchDb(options: NeonFetchOptions): Db {
  assertArguments(ofCreateNeonFetchDb, [options])
  const { url, schema = defaultSchema, environment = null } = options
  const gateway = gatewayAddress(options.gateway)
  const state = { closed: false }
  const client = lazyNeonClient({ neon, neonConfig }, url, gateway)
  const open = (): NeonClient => {
    if (state.closed) throw storeClosed()
    return client()
  }
  const guard = createSettingsGuard(schema)
  const query = (text: string, values: unknown[]): Promise<Answer> =>
    guardedQuery(open(), guard, { text, values: values.map(asText), options: undecoded }) as Promise<Answer>
  return {
    driver: 'neon-fetch',
    capabilities: { interactiveTx: false, listen: false, sessionLocks: false },
    drizzle: withTimeLimit(drizzleOver(query)),
    tables: defineTables(schema),
    schema,
    environment,
    httpAddress: () => ({ url, gateway }),
    transaction: refuseTransaction,
    batch: (work) =>
      sendBatch(
        {
          schema,
          query,
          transaction: (queries, config) => uncached(() => open().transaction(queries as never, config)),
        },
        (recorder) => drizzleOver(async (text, values) => (await recorder.query(text, values, {})) as Answer),
        work,
      ),
    connectDirect: () => refuse('LISTEN_UNSUPPORTED', 'has no sessions, which LISTEN and migrations need'),
    async close() {
      state.closed = true
    },
  }
}

async function refuse(code: 'TRANSACTION_UNSUPPORTED' | 'LISTEN_UNSUPPORTED', why: string): Promise<never> {
  throw new MillraceError(code, `neon-fetch ${why}: use neon-ws or node-postgres`)
}

const refuseTransaction = (): Promise<never> =>
  refuse('TRANSACTION_UNSUPPORTED', 'has no interactive transactions, only batches')

/** Options of a query that leave the decoding to this file. */
const undecoded = { arrayMode: true, fullResults: true, types: { getTypeParser: () => String } }

interface Field {
  name: string
  dataTypeID: number
}

interface Answer {
  fields: Field[]
  /** Every value as text, as Postgres prints it. */
  rows: (string | null)[][]
}

/** Drizzle's driver for WebSockets only needs a `query`. Unlike its proxy driver, it decodes columns in every version. */
function drizzleOver(send: (text: string, values: unknown[]) => Promise<Answer>): DrizzlePg {
  async function query({ text, rowMode, types }: PgQuery, values: unknown[]): Promise<object> {
    const { fields, rows } = await send(text, values)
    const isRaw = rowMode === undefined
    const parsers = fields.map(
      ({ dataTypeID: type }) =>
        decoders[type] ?? (isRaw || !types ? String : types.getTypeParser(type, 'text')),
    )
    const lists = rows.map((row) => row.map((value, at) => (value === null ? null : parsers[at]!(value))))
    if (!isRaw) return { rows: lists }
    const objects = lists.map((row) => Object.fromEntries(row.map((value, at) => [fields[at]!.name, value])))
    // `execute` returns this list, but Drizzle itself looks for `rows`
    return Object.defineProperty(objects, 'rows', { value: objects })
  }
  return Object.assign(drizzle({ client: { query } as never }), { transaction: refuseTransaction })
}

/** Neon's driver converts all other values. It would write a date in the local time zone. */
function asText(value: unknown): unknown {
  return value instanceof Date ? value.toISOString() : value
}

/** Decodes raw rows like the other drivers, for the types that matter. All others stay text. */
const decoders: Record<number, (text: string) => unknown> = {
  16: (text) => text === 't',
  21: Number,
  23: Number,
  26: Number,
  700: Number,
  701: Number,
  114: (text) => JSON.parse(text) as unknown,
  3802: (text) => JSON.parse(text) as unknown,
}
