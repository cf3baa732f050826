import { preparationsOf, retryingOutdated, startBatch } from '../batch.ts'
import type { BatchResults, BatchWork, DrizzlePg } from '../port.ts'
import { rethrowWrappedSignal, translateError, translateSharedError } from '../translate-error.ts'

/** The part of Neon's query function that a batch needs. */
export interface BatchClient {
  /** The Postgres schema of Millrace. */
  schema: string
  query(text: string, values: unknown[], config: object): unknown
  /** Sends queries as one request, which runs as one transaction. */
  transaction(queries: unknown[], config: { isolationLevel: 'ReadCommitted' }): Promise<unknown[]>
}

interface Statement {
  text: string
  values: unknown[]
  config: object
  resolve(answer: unknown): void
  reject(error: unknown): void
}

/** @param toDrizzle a Drizzle database that sends its queries to the given client */
export function sendBatch<Items extends readonly unknown[]>(
  client: BatchClient,
  toDrizzle: (client: Pick<BatchClient, 'query'>) => DrizzlePg,
  work: BatchWork<Items>,
): Promise<BatchResults<Items>> {
  return retryingOutdated(() => sendOnce(client, toDrizzle, work))
}

/**
 * Lets every write create its statement, waits until all are there, sends them as one request, and gives each write
 * its answer.
 */
async function sendOnce<Items extends readonly unknown[]>(
  client: BatchClient,
  toDrizzle: (client: Pick<BatchClient, 'query'>) => DrizzlePg,
  work: BatchWork<Items>,
): Promise<BatchResults<Items>> {
  const statements: Statement[] = []
  let came = (): void => {}
  let refused: { error: unknown } | null = null
  const recorder = {
    query: (text: string, values: unknown[], config: object) =>
      new Promise((resolve, reject) => {
        // it was still running when another write was rejected
        if (refused !== null) return reject(refused.error)
        statements.push({ text, values, config, resolve, reject })
        came()
      }),
  }
  const tx = toDrizzle(recorder)
  const items = startBatch(tx, work)
  const results = Promise.all(items)
  const allCame = new Promise<void>((resolve) => {
    // a write with nothing to do, such as an ack without messages, sends no statement
    let without = 0
    came = () => {
      if (statements.length + without >= items.length) resolve()
    }
    for (const item of items) void item.then(() => (without++, came()), ignore)
    came()
  })
  try {
    // if a write is rejected before it creates a statement, the batch ends, and nothing was sent
    await Promise.race([allCame, results])
    await preparationsOf(tx)
    await answer(client, statements)
    return (await results) as BatchResults<Items>
  } catch (error) {
    refused = { error }
    for (const { reject } of statements) reject(error)
    await Promise.allSettled(items)
    throw error
  }
}

async function answer(client: BatchClient, statements: readonly Statement[]): Promise<void> {
  if (statements.length === 0) return
  const { schema } = client
  try {
    const queries = statements.map(({ text, values, config }) => client.query(text, values, config))
    // the same level as with the other drivers, whatever the database's default is
    const answers = await client.transaction(queries, { isolationLevel: 'ReadCommitted' })
    for (const [index, { resolve }] of statements.entries()) resolve(answers[index])
  } catch (error) {
    rethrowWrappedSignal(error)
    const areOurs = statements.every(({ text }) => text.includes(`"${schema}".`))
    throw areOurs ? translateError(error) : translateSharedError(error, schema)
  }
}

function ignore(): void {}
