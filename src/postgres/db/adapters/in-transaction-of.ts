import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { dropIfLeftOpen } from '../client-internals.ts'
import { whileWatched } from '../pool-watch.ts'
import { hasMethod, unsupportedClient, type QueryClient } from './clients.ts'
import { asOwner, lend } from './lend.ts'
import { outliveKysely } from './outlive-kysely.ts'
import { outlivePostgresJs } from './outlive-postgres-js.ts'
import { driverPoolOf } from './pool-of.ts'

type Method = (...given: never[]) => unknown

/**
 * What can begin a transaction: a database of Drizzle, Prisma, Kysely, Knex, TypeORM or postgres.js, a pool of `pg`,
 * or any object with `transaction(work)`.
 */
export type TransactionSource =
  | { $transaction: Method }
  | { transaction: Method }
  | { begin: Method }
  | { connect: Method; totalCount: number }

/** The `tx` that a method passes to the function that it is given. */
type PassedBy<Begin> = Begin extends (work: (tx: infer Tx) => never) => unknown ? Tx : never

/** The type of a source's transactions. */
export type TransactionOf<Source> = Source extends { $transaction: infer Begin }
  ? PassedBy<Begin>
  : Source extends { withoutPlugins: Method; transaction(): { execute: infer Begin } }
    ? PassedBy<Begin>
    : // TypeORM's last overload takes an isolation level first
      Source extends {
          createQueryBuilder: Method
          transaction(level: never, work: (tx: infer Tx) => never): unknown
        }
      ? Tx
      : Source extends { transaction: infer Begin }
        ? PassedBy<Begin>
        : Source extends { begin(mode: string, work: (tx: infer Tx) => never): unknown }
          ? Tx
          : Source extends { connect(done: (error: never, client: infer Client) => void): void }
            ? NonNullable<Client>
            : never

interface Pool {
  connect(): Promise<
    QueryClient &
      Record<'on' | 'off', (event: 'error', listener: () => void) => void> & {
        release(destroy: boolean): void
      }
  >
}

/**
 * Runs `work` in a transaction of the caller's own library, with that library's defaults and errors. It commits when
 * `work` resolves, and rolls back when it rejects. See {@link lend} for what `work` may do with it.
 *
 * @param options for the library's own method
 * @throws INVALID_INPUT if the source can't begin a transaction
 */
export async function inTransactionOf<Source extends TransactionSource, T>(
  source: Source,
  work: (tx: TransactionOf<Source>) => Promise<T>,
  ...options: object[]
): Promise<T> {
  assertTransactionSource(source)
  type Begins = Record<string, (given?: typeof work, ...options: object[]) => Promise<T> & Begins>
  const own = source as unknown as Begins
  if (hasMethod(source, 'withoutPlugins'))
    return asOwner((owner) =>
      own.transaction!().execute!((tx) => outliveKysely(tx).then(() => lend(tx, work, owner))),
    )
  const begin = beginners.find((name) => hasMethod(source, name))
  const pool = driverPoolOf(source)
  return whileWatched(pool, () =>
    begin === undefined
      ? onPool(source as Pool, work)
      : outlivePostgresJs(
          (inside) =>
            own[begin]!(
              (tx) => (
                outliveConnection(tx),
                dropIfLeftOpen(pool, tx),
                outliveKysely(tx).then(() => inside(tx))
              ),
              ...options,
            ),
          work,
        ),
  )
}

/** Drizzle and many wrappers don't listen for the errors of the client that they take from a pool, so a lost connection would end the process. */
function outliveConnection(tx: unknown): void {
  const client = (Object(tx).session?.client ?? tx) as Awaited<ReturnType<Pool['connect']>>
  if (!hasMethod(client, 'release') || !hasMethod(client, 'off')) return
  client.off('error', ignore)
  client.on('error', ignore)
}

function ignore(): void {}

const beginners = ['$transaction', 'transaction', 'begin']

/** @throws INVALID_INPUT if it can't begin a transaction */
export function assertTransactionSource(source: TransactionSource): void {
  const client = unsupportedClient(source)
  if (client !== undefined)
    throw invalidInput(
      'db',
      `is a client of ${client}, which is not supported: pass an object whose \`transaction(work)\` calls \`work\` with a tx that has \`query(text, values)\``,
    )
  // its `transaction` takes a list of queries, and calls a function without beginning one
  if (
    typeof source === 'function' &&
    ['transaction', 'query', 'unsafe'].every((name) => hasMethod(source, name))
  )
    throw invalidInput(
      'db',
      "is Neon's `neon(url)`, which can't keep a transaction open: leave `db` out to get Millrace's own Drizzle, or pass `drizzle({ client: neon(url) })`",
    )
  const isPool = hasMethod(source, 'connect') && 'totalCount' in source
  if (isPool || beginners.some((name) => hasMethod(source, name))) return
  throw invalidInput(
    'db',
    'must be a database of Drizzle, Prisma, Kysely, Knex, TypeORM or postgres.js, a pool of pg, or have `transaction(work)`',
  )
}

async function onPool<T>(pool: Pool, work: (client: never) => Promise<T>): Promise<T> {
  const client = await pool.connect()
  let isBroken = false
  const onBroken = (): void => void (isBroken = true)
  // without a listener, a lost connection would end the process
  client.on('error', onBroken)
  try {
    await client.query('begin', [])
    const result = await lend(client as never, work)
    await client.query('commit', [])
    return result
  } catch (error) {
    await client.query('rollback', []).then(undefined, onBroken)
    throw error
  } finally {
    client.release(isBroken)
    client.off('error', onBroken)
  }
}
