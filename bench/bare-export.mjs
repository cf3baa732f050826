// The plainest program that writes what `millrace tail orders --json` writes: a SELECT for each 1,000 events.
import pg from 'pg'

const client = new pg.Client(process.env.DATABASE_URL)
await client.connect()
for (let after = 0; after !== undefined;) {
  const { rows } = await client.query(
    `select "offset", type, key, tenant, data, headers, published_at as "publishedAt" from millrace.events
       where stream_id = (select id from millrace.streams where name = 'orders') and "offset" > $1 order by "offset" limit 1000`,
    [after],
  )
  process.stdout.write(rows.map((row) => `${JSON.stringify(row)}\n`).join(''))
  after = rows.at(-1)?.offset
}
await client.end()
