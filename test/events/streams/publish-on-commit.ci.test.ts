import pg from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { useSql } from '../table-changes/support.ts'

const world = useSql()
const { run, read, connect } = world

const later = (stream: string, data: unknown, more = ''): string =>
  `select millrace.publish_on_commit('${stream}', 'a', '${JSON.stringify(data)}'${more})`
const dataOf = async (stream: string): Promise<unknown[]> => (await read(stream)).map(({ data }) => data)

/** A session whose transaction has run these statements, and is still open. */
async function begin(statements: string, isolation = 'read committed'): Promise<pg.Client> {
  const client = await connect()
  await client.query(`begin isolation level ${isolation}; ${statements}`)
  return client
}

describe('an open transaction delays nobody (S14)', () => {
  it.each([
    ['new', ''],
    ['old', later('old', 0) + '; commit; begin'],
    ['immediate', 'set constraints all immediate'],
  ])('on the stream %s', async (stream, before) => {
    const same = `, key => 'k', tenant => 'acme', idempotency_key => 'i'`
    const open = await begin(`${before}; ${later(stream, 1, same)}; ${later(stream, 3)}`)
    await run(`${later(stream, 1, same)}; ${later(stream, 2)}`)
    expect((await dataOf(stream)).filter(Boolean)).toEqual([1, 2])
    await open.query('commit')
    expect((await dataOf(stream)).filter(Boolean)).toEqual([1, 2, 3])
  })

  it.runIf(hasPgBouncer)('behind PgBouncer', async () => {
    const pooler = await startPgBouncer(world.url)
    const clients = Array.from({ length: 3 }, () => new pg.Client(pooler.through(world.url)))
    onTestFinished(async () => {
      await Promise.all(clients.map((client) => client.end()))
      await pooler.close()
    })
    await Promise.all(clients.map((client) => client.connect()))
    const [open, undoing, other] = clients
    await open!.query(`begin; ${later('pooled', 2)}`)
    await undoing!.query(`begin; ${later('pooled', 0)}; rollback`)
    await other!.query(later('pooled', 1))
    expect(await dataOf('pooled')).toEqual([1])
    await open!.query('commit')
    expect(await dataOf('pooled')).toEqual([1, 2])
  })
})

describe('the commit', () => {
  it('keeps the order of the calls across streams, after those of publish_event (S14)', async () => {
    await run(
      `${later('z', 2)}; ${later('y', 3)}; select millrace.publish_event('y', 'first', '1'); ${later('z', 4)}`,
    )
    const stored =
      await run(`select e.data from millrace.events e join millrace.streams s on s.id = e.stream_id
      where s.name in ('y', 'z') order by e."offset"`)
    expect(stored.map(({ data }) => data)).toEqual([1, 2, 3, 4])
  })

  it('publishes nothing that was rolled back, and leaves no copy (S14)', async () => {
    await run(`begin; ${later('undone', 0)}; rollback`)
    await run(`begin; savepoint a; ${later('undone', 0)}; rollback to a; ${later('undone', 1)};
      savepoint b; ${later('undone', 0)}; set constraints all immediate; rollback to b;
      savepoint c; ${later('undone', 2)}; release c; reset all; commit`)
    expect(await dataOf('undone')).toEqual([1, 2])
    expect(await run('select from millrace.queued_changes')).toEqual([])
  })

  it('comes early with SET CONSTRAINTS ALL IMMEDIATE, so a test can read its events', async () => {
    const consume = `select data from millrace.consume_events('tested', 'tests')`
    const client = await begin(later('tested', 1))
    expect((await client.query(consume)).rows).toEqual([])
    await client.query('set constraints all immediate')
    expect((await client.query(consume)).rows).toEqual([{ data: 1 }])
    await client.query(`${later('tested', 2)}; commit`)
    expect(await dataOf('tested')).toEqual([1, 2])
  })

  it('wakes readers (N5)', async () => {
    const listener = await connect()
    const wakes: string[] = []
    listener.on('notification', ({ payload }) => wakes.push(payload!))
    await listener.query('listen "millrace.wake"')
    await run(later('woken', 1))
    const [{ id }] = await run(`select id from millrace.streams where name = 'woken'`)
    await expect.poll(() => wakes).toEqual([`s${id}`])
  })

  it.each(['new', 'old'])('does not deadlock on %s streams in the opposite order', async (age) => {
    const [a, b, gate] = [`${age}-a`, `${age}-b`, `${age}-gate`]
    if (age === 'old') await run(`${later(a, 0)}; ${later(b, 0)}`)
    // both commits wait for this stream, between their two others
    const creating = await begin(`select millrace.publish_event('${gate}', 'a', '0')`)
    const one = await begin([a, gate, b].map((stream) => later(stream, 1)).join(';'))
    const other = await begin([b, gate, a].map((stream) => later(stream, 1)).join(';'))
    const commits = Promise.all([one.query('commit'), other.query('commit')])
    const waiting = `select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'`
    await expect.poll(() => run(waiting)).toHaveLength(2)
    await creating.query('commit')
    await commits
    for (const stream of [a, b]) expect((await dataOf(stream)).filter(Boolean)).toEqual([1, 1])
  })

  it('takes as much work for each of 10,000 calls as for each of 1,000', async () => {
    async function rowsReadFor(calls: number): Promise<number> {
      const client =
        await begin(`select millrace.publish_on_commit('many', 'a', n::text, idempotency_key => '${calls}-' || n)
        from generate_series(1, ${calls}) n; set constraints all immediate`)
      const { rows } =
        await client.query(`select sum(pg_stat_get_xact_tuples_returned(c.oid))::integer as count
        from pg_class c where c.relnamespace = 'millrace'::regnamespace`)
      await client.query('rollback')
      return rows[0].count / calls
    }
    const few = await rowsReadFor(1000)
    expect(await rowsReadFor(10_000)).toBeLessThan(1.5 * few)
  })

  it.each([
    ['nested', `insert into nested values (1, 1), (2, 0)`],
    [
      'reset',
      `set constraints all immediate; insert into reset values (1, 1); update reset set value = 2;
        reset all; insert into reset values (2, 0)`,
    ],
  ])("keeps the order of a watched table's changes (T1): %s", async (table, statements) => {
    await run(`create table ${table} (id int primary key, value int);
      create function ${table}() returns trigger language plpgsql as $$ begin
        update ${table} set value = 2;
        perform millrace.publish_on_commit('${table}', 'own', '1');
        return new;
      end $$;
      create trigger announce before insert on ${table} for each row when (new.id = 2) execute function ${table}();
      select millrace.watch_table('${table}', '{id,value}')`)
    await run(statements)
    const events = await read(table)
    const typesOf = (key: string | null): string[] =>
      events.flatMap((event) => (event.key === key ? event.type : []))
    expect(typesOf('1')).toEqual([`${table}.inserted`, `${table}.updated`])
    expect(typesOf(null)).toEqual(['own'])
  })
})

describe('an idempotency key', () => {
  it('is shared with the library, and the event keeps its labels and headers', async () => {
    const event = { type: 'a', data: { text: 'ü' }, key: 'k', tenant: 'acme', headers: { a: '"' } }
    const call = later('once', event.data, `, 'k', 'acme', '${JSON.stringify(event.headers)}', 'i'`)
    await run(`${call}; ${call}`)
    await run(call)
    const stream = world.store.stream('once')
    expect(await stream.publish(event, { idempotencyKey: 'i' })).toMatchObject({ replayed: true })
    expect((await stream.read()).events).toMatchObject([event])
  })

  it.each(['plain', 'two\nlines'])(
    'with other content fails at the call, until it expires: %j',
    async (key) => {
      const call = (data: number): string => later('conflicts', data, `, idempotency_key => '${key}'`)
      await expect(begin(`${call(1)}; ${call(2)}`)).rejects.toMatchObject({ code: 'MR002' })
      await run(call(1))
      await expect(begin(call(2))).rejects.toMatchObject({ code: 'MR002' })
      await run(`update millrace.publish_keys set expires_at = now() - interval '1 second'`)
      await run(call(2))
    },
  )

  it('fails the commit if another transaction has used it since the call', async () => {
    const open = await begin(later('raced', 1, `, idempotency_key => 'i'`))
    await run(later('raced', 2, `, idempotency_key => 'i'`))
    await expect(open.query('commit')).rejects.toMatchObject({ code: 'MR002' })
    expect(await dataOf('raced')).toEqual([2])
  })

  it('does not make serializable transactions fail each other', async () => {
    await run(later('serial', 0))
    const call = (data: number): string => later('serial', data, `, idempotency_key => '${data}'`)
    for (const client of [await begin(call(1), 'serializable'), await begin(call(2), 'serializable')])
      await client.query('commit')
    expect(await dataOf('serial')).toEqual([0, 1, 2])
  })
})

describe('the call', () => {
  it.each([
    [`'a b', 'a', '1'`, 'stream must be'],
    [`'millrace.webhooks', 'a', '1'`, 'reserved'],
    [`'s', null, '1'`, 'type must be'],
    [`'s', 'a', null`, 'must not be NULL'],
    [`'s', 'a', 1`, 'text, json or jsonb'],
    [`'s', 'a', 'words'`, 'invalid input syntax for type json'],
    [`'s', 'a', repeat('1', 4194305)`, '4 MiB'],
    [`'s', 'a', repeat('[', 513) || repeat(']', 513)`, 'deeper than 512'],
    [`'s', 'a', '1', key => repeat('k', 513)`, 'key must be'],
    [`'s', 'a', '1', tenant => ''`, 'tenant must be'],
    [`'s', 'a', '1', headers => '{"a":1}'`, 'object of strings'],
    [`'s', 'a', '1', idempotency_key => ''`, 'idempotency_key must be'],
  ])('refuses %s', async (values, message) => {
    await expect(begin(`select millrace.publish_on_commit(${values})`)).rejects.toThrow(message)
  })

  it('refuses a session without triggers, but its event survives a later switch', async () => {
    const replica = 'set local session_replication_role = replica'
    await expect(begin(`${replica}; ${later('replica', 0)}`)).rejects.toMatchObject({ code: '55000' })
    await run(`${later('replica', 1)}; ${replica}`)
    expect(await dataOf('replica')).toEqual([1])
  })
})
