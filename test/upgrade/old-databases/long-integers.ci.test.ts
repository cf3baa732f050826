import { expect, it } from 'vitest'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { reviewedAfter } from '../../../src/postgres/db/migrate/review/review.ts'
import { createPlaceOf } from './support/database.ts'

const files = await readMigrationFiles()

it('S9: `migrate` names the jobs whose unfinished runs have an integer that was rounded', async () => {
  const { db } = await createPlaceOf(12)
  await migrate(db, { files: files.filter(({ name }) => name <= reviewedAfter) })
  const runs = {
    bare: '9007199254740993',
    exact: '[100000000000000000000, 1700000000000000, 0.12345678901234567890]',
    field: '{"id": -1234567890123456789}',
    text: '{"ids": "1,1234567890123456789"}',
  }
  for (const [job, data] of Object.entries(runs))
    await db.drizzle.execute(`select millrace.send_message('${job}', '${data}'::text)`)
  await db.drizzle.execute('update millrace.queues set is_job = true')

  const listed: string[] = []
  await migrate(db, {
    files,
    dryRun: true,
    onReview: (line) => listed.push(...(/Unfinished runs of "(\w+)"/.exec(line)?.slice(1) ?? [])),
  })
  expect(listed).toEqual(['bare', 'field'])
})
