import { describe, expect, onTestFinished, test } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { leftOverTables } from '../../../src/postgres/db/grants/runtime-privileges.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { appWith } from '../../app/support/apps.ts'
import { ask, createCluster, hasCitus, type Cluster } from './support/cluster.ts'

async function openCluster({ isJoined = true } = {}): Promise<Cluster> {
  const cluster = await createCluster()
  onTestFinished(() => cluster.drop())
  if (isJoined) await cluster.addWorkers().then(cluster.addCoordinator)
  return cluster
}

async function failuresOf(cluster: Cluster, at?: string): Promise<string> {
  const { out } = await cluster.command(['doctor'], at)
  return out.match(/^✗.*/gm)?.join('\n') ?? ''
}

/** Afterwards, each table that Millrace writes has the trigger, and Citus manages none of them. */
async function expectMigration(cluster: Cluster, at?: string): Promise<void> {
  const done = await cluster.command(['migrate', '--role', cluster.roleOf('runtime')], at)
  expect(done).toMatchObject({ code: 0, err: '', out: expect.not.stringContaining('warning') })
  const unguarded = `select c.oid::regclass::text from pg_class c
    where relnamespace = 'millrace'::regnamespace and relkind = 'r' and relpersistence = 'p'
      and relname <> all ('{${leftOverTables.join()}}')
      and not exists (select from pg_trigger where tgrelid = c.oid and tgname = 'two_phase_commit' and tgenabled = 'O')`
  for (const query of [unguarded, 'select logicalrelid::text from pg_dist_partition'])
    expect(await ask(cluster.url(), query)).toEqual(['millrace.two_phase_commit'])
  expect(await failuresOf(cluster, cluster.url('runtime'))).toBe('')
}

describe.runIf(hasCitus())('on Citus', () => {
  test('doctor leads an existing installation through the setup', async () => {
    const cluster = await openCluster({ isJoined: false })
    await cluster.command(['migrate'])
    await cluster.addWorkers()
    expect(await failuresOf(cluster)).toContain('citus_set_coordinator_host')
    expect(await cluster.command(['migrate'])).toMatchObject({
      code: 0,
      out: expect.stringMatching(/warning .*citus_set_coordinator_host/),
    })
    await cluster.addCoordinator()
    expect(await failuresOf(cluster)).toContain('jobs: run `millrace migrate`')
    // by the superuser, and the owner can still repair it
    await expectMigration(cluster, cluster.url())
    for (const damage of [
      'alter table millrace.events disable trigger two_phase_commit',
      `select undistribute_table('millrace.two_phase_commit')`,
      'drop table millrace.two_phase_commit',
    ]) {
      await ask(cluster.url('owner'), damage)
      expect(await failuresOf(cluster)).toContain('jobs: run `millrace migrate`')
      await expectMigration(cluster)
    }
  })

  test('later migrations apply, and their tables get the trigger', async () => {
    const cluster = await openCluster()
    const db = createNodePostgresDb({ url: cluster.url('owner') })
    const files = (await readMigrationFiles()).slice(0, 50)
    await migrate(db, { files }).finally(() => db.close())
    await expectMigration(cluster)
  })

  test('the tables stay on the coordinator, whatever Citus does with new ones', async () => {
    const cluster = await openCluster()
    for (const setting of ['enable_schema_based_sharding', 'use_citus_managed_tables'])
      await ask(cluster.url(), `alter role ${cluster.roleOf('owner')} set citus.${setting} = on`)
    await expectMigration(cluster)
    await ask(cluster.url('owner'), 'drop schema millrace cascade', 'create schema millrace')
    expect((await cluster.command(['migrate'])).err).toContain('citus_schema_undistribute')
    await ask(cluster.url('owner'), `select citus_schema_undistribute('millrace')`)
    await expectMigration(cluster)
    // Citus 14.4 can't copy a trigger's function to its workers unless everybody may execute it
    await ask(cluster.url('owner'), 'drop trigger two_phase_commit on millrace.scans')
    await ask(cluster.url('owner'), `select citus_add_local_table_to_metadata('millrace.scans')`)
    expect(await failuresOf(cluster)).toContain('undistribute_table')
  })

  test('migrate, doctor and an app that starts refuse a worker node', async () => {
    const cluster = await openCluster()
    await expectMigration(cluster)
    const [worker, advice] = [cluster.url('owner', 1), 'connect Millrace to the coordinator']
    expect((await cluster.command(['migrate'], worker)).err).toContain(advice)
    expect(await failuresOf(cluster, worker)).toContain(advice)
    await expect(appWith({ DATABASE_URL: worker }).start()).rejects.toThrow(advice)
  })
})
