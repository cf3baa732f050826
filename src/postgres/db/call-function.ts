// The shortest way into a caller's transaction. Postgres has to parse and plan each statement there, because we can't
// prepare any. So this one is a single call that returns one text, which every client reads as it is.
import { isFamiliarDrizzle, sharedSenderOf, textsOf } from './adapters/as-drizzle.ts'
import { assertTransaction, type Transaction } from './adapters/clients.ts'
import { numbered, textCast, type Statement } from './adapters/statement-text.ts'
import { noteId } from './adapters/transaction-id.ts'
import { unwrapped } from './adapters/unsent-writes.ts'
import { TextStatement } from './fixed-statement.ts'
import { quotedName } from './sql-text.ts'
import { rethrowWrappedSignal, translateError } from './translate-error.ts'

/** An argument of a function. */
export type Argument = string | number | null

/**
 * Calls a function of ours that writes, and returns a JSON list that begins with the transaction's id.
 *
 * @param usual the numbers that most calls have in these places. They and nulls become constants, which Postgres reads much
 *   faster than parameters with casts. Other values must not: some clients keep each text prepared for as long as a session lasts.
 * @returns the rest of that list
 * @throws MillraceError, translated from the client's error
 */
export async function callFunction(
  tx: Transaction,
  schema: string,
  name: string,
  args: readonly Argument[],
  usual: readonly Argument[] = [],
): Promise<unknown[]> {
  assertTransaction(tx)
  const statement = callOf(`${quotedName(schema)}.${name}`, args, usual)
  try {
    const result = await (isFamiliarDrizzle(tx)
      ? Reflect.apply(unwrapped.get(tx.execute) ?? tx.execute, tx, [
          new TextStatement(numbered(statement), statement.values as string[]),
        ])
      : sharedSenderOf(tx)(statement))
    const [text = '[]'] = textsOf(result)
    const [transactionId, ...rest] = JSON.parse(text) as [string | undefined, ...unknown[]]
    noteId(tx, transactionId)
    return rest
  } catch (error) {
    rethrowWrappedSignal(error)
    throw translateError(error)
  }
}

function callOf(name: string, args: readonly Argument[], usual: readonly Argument[]): Statement {
  const statement: Statement = { pieces: [], values: [] }
  let piece = `select ${name}(`
  for (const [at, value] of args.entries()) {
    if (at > 0) piece += ','
    if (value === null) piece += 'null'
    else if (typeof value === 'number' && value === usual[at]) piece += `'${value}'`
    else {
      statement.pieces.push(piece)
      statement.values.push(String(value))
      piece = textCast
      if (typeof value === 'number') piece += Number.isInteger(value) ? '::bigint' : '::double precision'
    }
  }
  // the name of the column in `withJsonRows`
  statement.pieces.push(`${piece}) as row`)
  return statement
}
