import { expect, it } from 'vitest'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { run } from '../../cli/support/run.ts'
import { createPlace } from '../../upgrade/old-databases/support/database.ts'
import { runScript } from '../../upgrade/old-databases/support/fixture.ts'

it('`doctor` and `migrate` name the tables and policies that hide rows', async () => {
  const { db, addRole } = await createPlace()
  const role = await addRole('app')
  await migrate(db, { files: await readMigrationFiles(), grantTo: role.name })
  async function said(...args: string[]): Promise<string> {
    const { out, err } = await run(args, { env: { DATABASE_URL: role.url } })
    return out + err
  }

  await runScript(
    db,
    `alter table "millrace".migrations enable row level security;
    alter table "millrace".events enable row level security;
    create policy own_rows on "millrace".events using (tenant = current_user)`,
  )
  for (const output of [await said('doctor'), await said('migrate')]) {
    expect(output).toContain('millrace.migrations (no policy), millrace.events (policy own_rows)')
    expect(output).not.toMatch(/missing|lacks/)
  }

  await runScript(db, 'create policy everything on "millrace".migrations using (true)')
  expect(await said('doctor', '--json')).toMatch(/"warn".*this role on millrace.events \(policy own_rows\)\./)

  await runScript(db, `create policy everything on "millrace".events to "${role.name}" using (true)`)
  expect(await said('doctor')).not.toContain('row-level security')
})
