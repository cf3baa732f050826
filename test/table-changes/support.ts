import pg from 'pg'
import { afterAll, beforeAll, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../src/db/drivers/node-postgres.ts'
import { createMillrace, type Millrace } from '../../src/millrace.ts'
import type { TestDatabase } from '../support/database.ts'
import { createMigratedDatabase } from '../support/migrated.ts'

/** One database for a file, with a store and a session of the user's own. */
export function useSql() {
  let database: TestDatabase
  let main: pg.Client
  const open = async () => {
    const client = new pg.Client({ connectionString: database.url, options: '-c search_path=public' })
    await client.connect()
    return client
  }
  const world = {
    url: '',
    store: undefined as unknown as Millrace,
    run: async (text: string, values?: unknown[]) => (await main.query(text, values)).rows,
    async connect() {
      const client = await open()
      onTestFinished(() => client.end())
      return client
    },
    /** What a reader can see now. */
    async read(stream: string) {
      const all = []
      for (let after = 0; ; after = all.at(-1)!.offset) {
        const { events } = await world.store.stream(stream).read({ after, limit: 1000 })
        if (events.length === 0)
          return all.map(({ type, key, tenant, data }) => ({ type, key, tenant, data }))
        all.push(...events)
      }
    },
  }
  beforeAll(async () => {
    database = await createMigratedDatabase()
    world.url = database.url
    world.store = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
    main = await open()
  })
  afterAll(async () => {
    await Promise.all([main.end(), world.store.close()])
    await database.drop()
  })
  return world
}
