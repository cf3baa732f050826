import { Hono } from 'hono'
import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { prepareMatrix } from './support/access-matrix.ts'
import { wholeApp } from './support/whole-app.ts'

// After you add a route, run `npm run test:slow -- access-matrix --update`, and check the new line.
it('each operation admits the callers that access-matrix.txt lists, and refuses the others, also below a path', async () => {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  onTestFinished(() => db.close().then(() => database.drop()))
  const app = wholeApp({ db, metrics: async () => '' })
  const matrix = await prepareMatrix(app)
  const lines = await matrix(app, '')
  await expect(lines.map((cells) => `${cells.join(' ')}\n`).join('')).toMatchFileSnapshot('access-matrix.txt')

  const headings = lines[0]!
  const callers = extent(['nobody', 'read', 'tenant', 'token', 'portal', 'run-token'], headings.slice(0, -1))
  expect(await matrix(new Hono().route('/mounted', app), '/mounted', callers)).toEqual(
    lines.map((cells) => [...callers, 'operation'].map((heading) => cells[headings.indexOf(heading)])),
  )
})
