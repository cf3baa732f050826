// Kysely doesn't listen for the errors of the client that it takes from a pool of `pg`, so a lost connection would end the
// process, also one that Millrace itself has ended with a lease (R28). It also hides that client.
// But `pg` shows its connection to a custom query, as it does for a cursor.
import { hasMethod } from './clients.ts'

interface KyselyConnection {
  executeQuery(query: object): Promise<unknown>
}

interface KyselyTransaction {
  getExecutor(): { provideConnection(use: (connection: KyselyConnection) => Promise<void>): Promise<void> }
}

interface PgConnection {
  emit(event: string, ...values: unknown[]): boolean
}

const seen = new WeakSet<object>()
/** The client passes these on as its own `error`, which throws if nobody listens. Its statements have failed by then. */
const losses = new Set(['error', 'errorMessage', 'end'])

/** Keeps the loss of a transaction's connection from ending the process. It sends nothing, and leaves other dialects alone. */
export async function outliveKysely(tx: unknown): Promise<void> {
  if (!hasMethod(tx, 'getExecutor')) return
  await (tx as KyselyTransaction).getExecutor().provideConnection(async (connection) => {
    if (connection.constructor.name !== 'PostgresConnection' || seen.has(connection)) return
    seen.add(connection)
    // Kysely's log replaces the method on the object
    const { executeQuery } = connection.constructor.prototype as KyselyConnection
    await executeQuery.call(connection, { sql: customQuery(), parameters: [] }).catch(() => {})
  })
}

function customQuery(): object {
  return {
    text: '',
    submit(connection: PgConnection): Error {
      catchLosses(connection)
      return new Error('there is nothing to send')
    },
    // it ends the timer of `query_timeout`
    handleError(this: { callback?(): void }): void {
      this.callback?.()
    },
    // for pg-native, which ignores the result of `submit`
    state: 'end',
    once(): void {},
  }
}

function catchLosses(connection: PgConnection): void {
  const emit = connection.emit.bind(connection)
  connection.emit = (event, ...values) => {
    try {
      return emit(event, ...values)
    } catch (error) {
      if (losses.has(event)) return true
      throw error
    }
  }
}
