// Retention as 0.9.0 stores it, before the upgrade and during it.
import { expect, it } from 'vitest'
import { configureStream } from '../../../src/events/streams/configure-stream.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { reviewedAfter } from '../../../src/postgres/db/migrate/review/review.ts'
import { createPlaceOf } from './support/database.ts'

const files = await readMigrationFiles()

it('U2: streams get the default unless the code says `keepUnread: false`, and `migrate` lists them', async () => {
  const { db } = await createPlaceOf(12)
  await migrate(db, { files: files.filter(({ name }) => name <= reviewedAfter) })
  const deploy = (hash: string, retentions: Record<string, object>): Promise<unknown> => {
    const streams = Object.entries(retentions).map(([name, retention]) => ({
      name,
      retention,
      eventTypes: [],
    }))
    const declarations = JSON.stringify({ streams, jobs: [], sources: [] })
    return db.drizzle.execute(
      `select millrace.apply_declarations('', '${hash}', '${declarations}', '{}', null)`,
    )
  }
  const retentions = {
    deadline: { count: 5, keepUnread: false },
    kept: { count: 5, keepUnread: true },
    plain: { count: 5 },
  }
  await deploy('first', { ...retentions, plain: retentions.deadline })
  await deploy('second', retentions)
  const configure = (name: string, count: number | null): Promise<unknown> =>
    db.drizzle.execute(`insert into millrace.streams (name, retain_count, keep_unread, retention_owners)
      values ('${name}', ${count}, false, '{"count":"operator","keepUnread":"operator"}')`)
  await configure('console', 5)
  await configure('forever', null)

  for (const dryRun of [true, false]) {
    const listed: string[] = []
    await migrate(db, {
      files,
      dryRun,
      onReview: (line) => listed.push(...(/retention (\S+) --no-keep/.exec(line)?.slice(1) ?? [])),
    })
    expect(listed).toEqual(['console', 'plain'])
  }
  await configure('late', 5)
  await deploy('third', { ...retentions, 'late-deadline': retentions.deadline })
  const expected = {
    console: null,
    deadline: false,
    kept: true,
    plain: null,
    late: null,
    'late-deadline': false,
  }
  for (const [name, keepUnread] of Object.entries(expected))
    expect((await configureStream(db, name, {})).retention.keepUnread, name).toBe(keepUnread)
})
