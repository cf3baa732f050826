import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { listRuns } from '../../../src/server/http/job-lists/list-runs.ts'
import { appWith } from '../../app/support/apps.ts'
import { createEncodedDatabase } from '../../support/database.ts'
import { migrateDatabase } from '../../support/migrated.ts'

it('lists runs in SQL_ASCII, the encoding of a server without a locale, where Postgres cuts bytes', async () => {
  const { url, drop } = await createEncodedDatabase('SQL_ASCII')
  onTestFinished(drop)
  await migrateDatabase(url)

  const job = appWith({ DATABASE_URL: url }).job('translate', {}, () => {})
  for (const character of ['ü', '語', '😀']) await job.send(character.repeat(200))
  const db = createNodePostgresDb({ url })
  onTestFinished(() => db.close())
  const { runs } = await listRuns(db, { job: 'translate' })
  expect(runs.map(({ dataPreview }) => dataPreview)).toEqual([
    `"${'😀'.repeat(49)}`,
    `"${'語'.repeat(66)}`,
    `"${'ü'.repeat(99)}`,
  ])
})
