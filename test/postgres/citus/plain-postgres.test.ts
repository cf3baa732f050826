import { expect, onTestFinished, test } from 'vitest'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { ask } from './support/cluster.ts'

test('plain Postgres gets nothing that is for Citus', async () => {
  const database = await createMigratedDatabase()
  onTestFinished(() => database.drop())
  const names =
    'select relname from pg_class union select proname from pg_proc union select tgname from pg_trigger'
  expect(await ask(database.url, names)).not.toContain('two_phase_commit')
})
