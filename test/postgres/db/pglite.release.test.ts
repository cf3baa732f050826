import { drizzle as drizzlePglite } from 'drizzle-orm/pglite'
import { describe, expect, it } from 'vitest'
import { createPgliteDb } from '../../../src/postgres/db/drivers/pglite.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { emptyPglite, pgliteStartMs } from '../../support/pglite.ts'

describe('PGlite', () => {
  it(
    "of the caller's stays open after close, and hears nothing any more",
    async () => {
      const pglite = await emptyPglite()
      const db = createPgliteDb({ pglite })
      const connection = await db.connectDirect()
      await connection.execute('LISTEN here')
      await db.close()
      expect(pglite.closed).toBe(false)
      expect((await pglite.query('select pg_listening_channels()')).rows).toEqual([])
    },
    pgliteStartMs,
  )

  it(
    'refuses what would wait for ever for the transaction that it is in',
    async () => {
      const store = createMillrace({
        db: createPgliteDb({ drizzle: drizzlePglite({ client: await emptyPglite() }) }),
      })
      await migrate(store.db, { files: await readMigrationFiles() })
      const refused = { code: 'TRANSACTION_UNSUPPORTED' }
      await store.transaction(async (tx) => {
        await expect(store.queue('q').claim()).rejects.toMatchObject(refused)
        await expect(store.webhooks.list()).rejects.toMatchObject(refused)
        await store.stream('s').publish({ type: 'a', data: 1 }, { tx })
      })
      expect((await store.stream('s').read()).events).toHaveLength(1)
      await store.close()
    },
    pgliteStartMs,
  )
})
