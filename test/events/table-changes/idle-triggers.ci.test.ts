import { expect, it } from 'vitest'
import { watchedTables } from '../../../src/admin/findings/table-findings.ts'
import { useSql } from './support.ts'

const world = useSql()
const { run, doctor } = world
const isFine = /^ok [^\n]*$/

const watch = (name: string) =>
  run(`create table ${name} (id int primary key) partition by range (id);
    create table ${name}_part partition of ${name} default; select millrace.watch_table('${name}', '{id}')`)
/** Runs the statement that `doctor` prints. */
const follow = (finding: string) => run(/: ((?:select|alter) .*)$/.exec(finding)![1]!)

it.each([
  ['always', 'alter table always enable always trigger millrace_watch'],
  ['replica', 'alter table replica enable replica trigger millrace_watch'],
  ['disabled', 'alter table disabled_part disable trigger millrace_watch'],
  ['dropped', 'drop trigger millrace_watch_truncate on dropped'],
])('T1: `doctor` fails for a trigger that is %s, until its advice is followed', async (name, change) => {
  await watch(name)
  await run(change)
  const [finding] = (await doctor(name)).split('\n')
  expect(finding).toMatch(/^fail .*one of its triggers/)
  await follow(finding!)
  expect(await doctor(name)).toMatch(isFine)
})

it('T1: `doctor` fails if a role that can write the table fires no triggers', async () => {
  await watch('loaded')
  const { role } = await world.asNewRole()
  const [{ name }] = await run('select current_database() as name')
  await run(`alter role ${role} in database "${name}" set session_replication_role = 'REPLICA'`)
  expect(await doctor('loaded')).toMatch(isFine)
  await run(`grant insert on loaded_part to ${role}`)
  expect(await doctor('loaded')).toMatch(new RegExp(`^fail .*alter role ${role} in database`))
  await follow(await doctor('loaded'))
  expect(await doctor('loaded')).toMatch(isFine)

  await run(`alter database "${name}" set session_replication_role = replica`)
  await follow(await doctor('loaded'))
  expect(await doctor('loaded')).toMatch(isFine)
})

it.each(['queued_changes', 'truncations'])(
  'T1: `doctor` fails if the trigger of %s is disabled',
  async (table) => {
    const failures = async () => (await watchedTables(world.store.db)).filter(({ level }) => level === 'fail')
    await run(`alter table millrace.${table} disable trigger user`)
    await follow((await failures())[0]!.text)
    expect(await failures()).toEqual([])
  },
)
