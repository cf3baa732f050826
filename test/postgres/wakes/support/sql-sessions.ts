import pg from 'pg'
import { onTestFinished } from 'vitest'

export const publish = (stream: string) => `select millrace.publish_event('${stream}', 'made', '1')`

/** A session that ends with the test. */
export async function connect(url: string) {
  const client = new pg.Client(url).on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

export async function valueOf(client: pg.Client, expression: string) {
  return (await client.query(`select (${expression}) as value`)).rows[0].value
}
