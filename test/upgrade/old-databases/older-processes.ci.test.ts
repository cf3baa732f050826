import { expect, it, onTestFinished } from 'vitest'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { oldestProcess } from '../../../src/postgres/db/migrate/older-processes.ts'
import { createPlaceOf } from './support/database.ts'
import { restoreRows } from './support/fixture.ts'

const files = await readMigrationFiles()

it('`migrate` and the last migration agree on the oldest process', () => {
  expect(files.at(-1)!.sql.split('\n', 1)[0]).toContain(oldestProcess.knows)
})

it('`migrate` refuses while a process that is too old shows signs of life', async () => {
  const { db } = await createPlaceOf(8)
  await restoreRows(db, 8)
  const session = await db.connectDirect()
  onTestFinished(() => session.close())
  await session.execute(
    `insert into millrace.workers (name, kind, version, jobs, database_identity, seen_at, polls_until, sleeps_until)
      select name, split_part(name, ':', 1), version, '{}', case name when 'drain:original' then 'other' else millrace.database_identity() end,
        now() - minutes * interval '1 minute', case when name ~ 'polls' then now() + '1 hour' end, case when name ~ 'sleeps' then now() + '1 day' end
      from (values ('app:listens', '0.5.0', 600), ('app:polls', '0.4.0', 0), ('app:sleeps', '0.5.1', 0), ('drain:busy', '0.8.0', 0),
        ('app:crashed', '0.5.0', 0), ('app:sleeps-long', '0.5.0', 3), ('drain:idle', '0.5.0', 3), ('drain:original', '0.5.0', 0),
        ('drain:supported', '0.9.0', 0), ('drain:later', '0.10.0', 0)) w (name, version, minutes);
    select pg_advisory_lock_shared(millrace.worker_lock('app:listens'))`,
  )
  await expect(migrate(db, { files })).rejects.toMatchObject({
    code: 'DATABASE_BUSY',
    message: expect.stringContaining(
      ': app:listens (0.5.0), app:polls (0.4.0), app:sleeps (0.5.1), drain:busy (0.8.0). Stop',
    ),
  })
  await session.execute(
    `select pg_advisory_unlock_all();
    update millrace.workers set seen_at = seen_at - interval '2 minutes' where name !~ 'supported|later'`,
  )
  expect((await migrate(db, { files })).applied[0]).toMatch(/^0078/)
})
