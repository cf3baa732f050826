import { expect, it } from 'vitest'
import { useSql } from './support.ts'

const { run, read, connect, doctor } = useSql()

const watch = (name: string, columns = 'id'): string =>
  `select millrace.watch_table('${name}', '{${columns}}')`
const create = (
  name: string,
): string => `create table ${name} (id int primary key, n int) partition by range (id);
  create table ${name}_1 partition of ${name} for values from (0) to (10);
  create table ${name}_2 partition of ${name} for values from (10) to (20)`

async function begin(text: string): ReturnType<typeof connect> {
  const client = await connect()
  await client.query(`begin; ${text}`)
  return client
}

it('the app passes a change of a watch that waits, and the change succeeds afterwards', async () => {
  const cases = [
    ['fresh', '', watch('fresh'), [{ id: 3 }]],
    ['changed', watch('changed'), watch('changed', 'n'), [{ n: 4 }]],
    ['broken', `${watch('broken')}; drop trigger millrace_watch on broken`, watch('broken'), [{ id: 3 }]],
    ['ended', watch('ended'), `select millrace.unwatch_table('ended')`, []],
  ] as const
  for (const [name, before] of cases) await run(`${create(name)}; ${before}`)
  await Promise.all(
    cases.map(async ([name, before, change, rows]) => {
      const report = await begin(before === '' ? `delete from ${name}_2` : `select from ${name}_2`)
      const migration = await begin(`set local lock_timeout = '1min'`)
      const app = await connect()
      const notices: unknown[] = []
      migration.on('notice', ({ message }) => notices.push(message))
      const changing = migration.query(change)
      await expect
        .poll(
          async () =>
            notices.length +
            (
              await app.query(
                `select from pg_locks where not granted and pid = ${Object(migration).processID}`,
              )
            ).rows.length,
        )
        .toBeGreaterThan(0)
      await app.query(`set lock_timeout = '2s'; delete from ${name}`)
      await report.query('commit')
      await changing
      expect(notices).toContain(`waiting for other transactions to release public.${name}`)
      expect((await migration.query('show lock_timeout')).rows).toEqual([{ lock_timeout: '1min' }])
      await migration.query(`commit; insert into ${name} values (3, 4)`)
      expect((await read(name)).map(({ data }) => data.new)).toEqual(rows)
    }),
  )
})

it('a call that changes nothing takes no lock on the table', async () => {
  await run(`${create('same')}; ${watch('same')}; ${create('never')}`)
  await begin('lock table same, never')
  const migration = await begin(`set local lock_timeout = 500`)
  const { rows } = await migration.query(`${watch('same')}, millrace.unwatch_table('never')`)
  expect(rows).toEqual([{ watch_table: 'same', unwatch_table: false }])
})

it('the same call still repairs a watch, and lets a migration alter the table after a write', async () => {
  await run(`${create('mended')}; ${watch('mended')}`)
  for (const damage of [
    'alter table mended_1 disable trigger millrace_watch',
    'drop trigger millrace_watch_order on mended',
    'grant execute on function millrace_watch_mended to public',
    'alter table mended detach partition mended_2; create table mended_3 partition of mended default',
  ]) {
    await run(`${damage}; ${watch('mended')}`)
    expect(await doctor('mended')).toMatch(/^ok /)
  }
  await run(`insert into mended values (1); ${watch('mended')}; alter table mended add more int`)
  expect(await read('mended')).toHaveLength(1)
})

it("the caller's lock_timeout ends the wait", async () => {
  await run(`${create('timed')}; ${watch('timed')}`)
  await begin('select from timed')
  await expect(run(`set local lock_timeout = 50; ${watch('timed', 'n')}`)).rejects.toMatchObject({
    code: '55P03',
  })
})

it('a deadlock with a call that has left the queue is still found', async () => {
  await run(`${create('knot')}; ${watch('knot')}; create table other ()`)
  const app = await begin('select from knot')
  const migration = await begin('lock table other')
  const changing = migration.query(watch('knot', 'n'))
  await new Promise((resolve) => migration.once('notice', resolve))
  const outcomes = await Promise.allSettled([changing, app.query('select from other')])
  expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject([
    { reason: { code: '40P01' } },
  ])
})

it('a change gets its turn although long transactions always overlap', { timeout: 120_000 }, async () => {
  await run(`${create('busy')}; ${watch('busy')}`)
  let report = await begin('select from busy')
  const migration = await begin('select')
  const changing = migration.query(watch('busy', 'n'))
  const queued = `select from pg_locks where not granted and pid = ${Object(migration).processID}`
  const watcher = await connect()
  for (let tries = 1; tries <= 6; tries++) {
    await expect.poll(async () => (await watcher.query(queued)).rowCount).toBe(1)
    if (tries === 6) break
    const next = await begin('select from busy')
    await report.query('commit')
    report = next
  }
  await expect(begin(`set local lock_timeout = '2s'; select from busy`)).rejects.toMatchObject({
    code: '55P03',
  })
  await report.query('commit')
  await changing
})
