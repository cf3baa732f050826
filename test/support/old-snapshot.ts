import pg from 'pg'
import { onTestFinished } from 'vitest'

/** Opens a transaction with a snapshot, as a backup does, until the test ends. */
export async function holdSnapshot(url: string, application = 'pg_dump'): Promise<pg.Client> {
  const client = new pg.Client({ connectionString: url, application_name: application })
  await client.connect()
  onTestFinished(() => client.end())
  await client.query(`begin isolation level repeatable read; select 'a secret'`)
  return client
}

/** Makes every snapshot of the server so many transactions older. */
export async function passTransactions(url: string, count: number): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  await client.query(
    `do $$ begin for n in 1..${count} loop perform pg_current_xact_id(); commit; end loop; end $$`,
  )
  await client.end()
}
