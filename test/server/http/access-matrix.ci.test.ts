import { Hono } from 'hono'
import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { prepareMatrix } from './support/access-matrix.ts'
import { wholeApp } from './support/whole-app.ts'

// After you add a route, run `npm run test:slow -- access-matrix --update`, and check the new line.
it.each(['', '/mounted'])(
  'each operation at `%s/` admits the callers that access-matrix.txt lists, and refuses the others',
  async (base) => {
    const database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url })
    onTestFinished(() => db.close().then(() => database.drop()))
    const app = wholeApp({ db, metrics: async () => '' })
    const matrix = await prepareMatrix(app)
    const lines = await matrix(base === '' ? app : new Hono().route(base, app), base)
    await expect(lines.map((cells) => `${cells.join(' ')}\n`).join('')).toMatchFileSnapshot(
      'access-matrix.txt',
    )
  },
)
