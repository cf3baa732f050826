import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { grantStatements, publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { useSql } from './support.ts'

const world = useSql()
const { run, read, connect, asNewRole } = world

describe('publish_event', () => {
  it('takes text, json and jsonb, and keeps text as it is (S9)', async () => {
    const text = '{"b": 1.0,  "a":"\\u0000"}'
    for (const cast of ['', '::text', '::varchar', '::json'])
      await run(`select millrace.publish_event('forms', 'a', $1${cast})`, [` ${text}\n`])
    await run(
      `select millrace.publish_event('forms', 'a', 'null'), millrace.publish_event('forms', 'a', jsonb_build_array(1))`,
    )
    const stored = await run(`select data::text from millrace.events order by "offset"`)
    expect(stored.map(({ data }) => data)).toEqual([text, text, text, text, 'null', '[1]'])
  })

  it('shares idempotency keys with the library', async () => {
    const event = {
      type: 'a',
      data: { text: 'ü\n"\u0001' },
      key: 'k',
      tenant: 'acme',
      headers: { a: '1', b: '"' },
    }
    const publish = (data: unknown) =>
      run(
        `select millrace.publish_event('once', 'a', $1, key => 'k', tenant => 'acme', headers => $2, idempotency_key => 'i')::int as offset`,
        [data, event.headers],
      )
    const [{ offset }] = await publish(event.data)
    expect(await publish(event.data)).toEqual([{ offset }])
    expect(await world.store.stream('once').publish(event, { idempotencyKey: 'i' })).toMatchObject({ offset })
    await expect(publish({})).rejects.toMatchObject({ code: 'MR002' })
    expect((await world.store.stream('once').read()).events).toMatchObject([event])
  })

  it('counts the depth of data without the brackets in strings', async () => {
    const nested = (depth: number) => `${'['.repeat(depth)}"\\\\","\\"[[{"${']'.repeat(depth)}`
    await run(`select millrace.publish_event('deep', 'a', $1)`, [nested(512)])
    await expect(run(`select millrace.publish_event('deep', 'a', $1)`, [nested(513)])).rejects.toThrow(
      'deeper than 512',
    )
  })

  it('finds the exact depth of any document, on both sides of its shortcut for flat ones', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'[]{}"\\\nü') })
    const level = fc.tuple(text, fc.boolean())
    const documents = fc.sample(fc.array(level, { minLength: 28, maxLength: 38 }), 200).map((levels) => {
      const value = levels.reduce<unknown>(
        (inner, [name, isList]) => (isList ? [name, inner] : { [name]: inner }),
        1,
      )
      return {
        json: JSON.stringify([value, ...Array.from({ length: 40 }, () => ({}))], null, 1),
        depth: levels.length + 1,
      }
    })
    const wrong = await run(
      `select d.*, levels from json_to_recordset($1) as d (json text, depth integer), generate_series(30, 36) levels
        where millrace.is_deeper_than(d.json, levels) <> (d.depth > levels)`,
      [JSON.stringify(documents)],
    )
    expect(wrong).toEqual([])
  })

  it('calls `append` once for each stream of a query, and stores and wakes for all rows alike (S1)', async () => {
    const [client, listener] = [await connect(), await connect()]
    const wakes: unknown[] = []
    listener.on('notification', ({ payload }) => wakes.push(payload))
    await listener.query('listen "millrace.wake"')
    await client.query('begin')
    const { rows } = await client.query(
      `select millrace.publish_event('rows-' || n % 2, 'a', ' "ü" ', 'k', 'acme')::int as offset from generate_series(1, 6) n`,
    )
    // an error tells in which function it was raised
    for (const stream of ['rows-0', 'rows-new']) {
      const failing = client.query(`savepoint s; select millrace.publish_event('${stream}', 'a', 'words')`)
      const { where } = await failing.catch((error) => error)
      expect(where.includes('append(')).toBe(stream === 'rows-new')
      await client.query('rollback to s')
    }
    await client.query(`select millrace.publish_event('rows-0', 'a', '1', headers => '{"a":"b"}')`)
    await client.query(
      `select millrace.publish_event('rows-0', 'a', '2', idempotency_key => 'i') from generate_series(1, 2)`,
    )
    await client.query('commit')
    const stored = await run(
      `select "offset"::int, name, type, key, tenant, data::text, headers, origin
        from millrace.events join millrace.streams on id = stream_id where name like 'rows-_' order by 1`,
    )
    const same = { type: 'a', key: 'k', tenant: 'acme', data: '"ü"', headers: null, origin: null }
    expect(stored).toMatchObject([
      ...rows.map(({ offset }, at) => ({ ...same, offset, name: `rows-${(at + 1) % 2}` })),
      { headers: { a: 'b' } },
      { data: '2' },
    ])
    await expect.poll(() => wakes).toHaveLength(2)
  })
})

describe('send_message', () => {
  it.each([
    ['', {}],
    [
      `, type => 'a', key => 'k', headers => '{"a":"b"}', priority => -1, at => '2099-01-01Z', max_attempts => 2, lease_ms => 5`,
      {
        type: 'a',
        key: 'k',
        headers: { a: 'b' },
        priority: -1,
        at: new Date('2099-01-01'),
        maxAttempts: 2,
        leaseMs: 5,
      },
    ],
  ])('stores what the library stores%s', async (more, options) => {
    const [{ id }] = await run(`select millrace.send_message('from-sql', '[1]'${more}) as id`)
    const [sent] = await world.store.queue('from-library').sendMany([{ data: [1], ...options }])
    const rowOf = (one: unknown) =>
      run(
        `select to_jsonb(m) - '{id,queue_id,sent_at,stamp}'::text[] as row from millrace.messages m where id = $1`,
        [one],
      )
    expect(await rowOf(id)).toEqual([(await rowOf(sent!.id))[0]])
  })

  it('drops or replaces a duplicate', async () => {
    const send = (data: number, more = '') =>
      run(`select millrace.send_message('once', '${data}', dedupe_key => 'd'${more})`)
    expect(await send(1, `, dedupe_mode => 'replace', delay_ms => 60000`)).toEqual(await send(2))
    await send(3, `, dedupe_mode => 'replace'`)
    expect((await world.store.queue('once').claim({ limit: 5 })).messages).toMatchObject([{ data: 3 }])
  })
})

describe('the public functions', () => {
  it('commit and wake with the transaction of a trigger, at any isolation level (N1, N5)', async () => {
    const listener = await connect()
    const wakes: string[] = []
    listener.on('notification', ({ payload }) => wakes.push(payload![0]!))
    await listener.query('listen "millrace.wake"')
    await run(`create table users (name text collate "C");
      create function announce() returns trigger language plpgsql as $$ begin
        perform millrace.publish_event('users', 'created', to_jsonb(new), key => new.name);
        perform millrace.send_message('users', to_json(new), key => new.name);
        return null;
      end $$;
      create trigger announce after insert on users for each row execute function announce()`)
    await run(`begin; insert into users values ('lost'); rollback`)
    await run(`begin isolation level serializable; insert into users values ('kept'); commit`)
    expect(await read('users')).toMatchObject([{ key: 'kept', data: { name: 'kept' } }])
    await expect.poll(() => wakes).toEqual(['s', 'q'])
    expect((await world.store.queue('users').claim({ limit: 5 })).messages).toMatchObject([{ key: 'kept' }])
  })

  it('need a grant each, and nothing else', async () => {
    const { role, client } = await asNewRole()
    const publish = () => client.query(`select millrace.publish_event('granted', 'a', '1')`)
    const publishLater = () => client.query(`select millrace.publish_on_commit('granted', 'a', '1')`)
    const send = () => client.query(`select millrace.send_message('granted', '1')`)
    await run(`grant usage on schema millrace to ${role}`)
    await expect(publish()).rejects.toMatchObject({ code: '42501' })
    await expect(publishLater()).rejects.toMatchObject({ code: '42501' })
    await run(publishGrantStatements(role).join(';'))
    await publish()
    await publishLater()
    await expect(send()).rejects.toMatchObject({ code: '42501' })
    await run(`grant execute on function millrace.send_message to ${role}`)
    await send()
    expect(await read('granted')).toHaveLength(2)
  })

  it("let a table's owner watch it, and a role without grants write it (T4)", async () => {
    const owner = await asNewRole()
    const writer = await asNewRole()
    await run(
      `create schema shop authorization ${owner.role}; grant usage on schema millrace to ${owner.role}`,
    )
    await owner.client.query(`create table shop.items (id int primary key);
      grant usage on schema shop to public; grant insert, truncate on shop.items to public`)
    const watch = () => owner.client.query(`select millrace.watch_table('shop.items', array['id'])`)
    await expect(watch()).rejects.toThrow('run `millrace grants`')
    await run(grantStatements(owner.role).join(';'))
    await watch()
    await writer.client.query('truncate shop.items; insert into shop.items values (1)')
    expect(await read('items')).toMatchObject([{ type: 'items.truncated' }, { type: 'items.inserted' }])
    await owner.client.query('alter table shop.items enable row level security, force row level security')
    await expect(owner.client.query(`select millrace.backfill_rows('shop.items', 1)`)).rejects.toThrow(
      'row-level security',
    )
  })

  it.each([
    [`publish_event('a b', 'a', '1')`, 'stream must be'],
    [`publish_event(null, 'a', '1')`, 'stream must be'],
    [`publish_event('millrace.webhooks', 'a', '1')`, 'reserved'],
    [`publish_event('s', null, '1')`, 'type must be'],
    [`publish_event('s', E'a\\n', '1')`, 'type must be'],
    [`publish_event('s', 'a', null)`, 'must not be NULL'],
    [`publish_event('s', 'a', 1)`, 'text, json or jsonb'],
    [`publish_event('s', 'a', 'words')`, 'invalid input syntax for type json'],
    [`publish_event('s', 'a', '1', key => repeat('k', 513))`, 'key must be'],
    [`publish_event('s', 'a', '1', tenant => '')`, 'tenant must be'],
    [`publish_event('s', 'a', '1', tenant => '..')`, 'tenant must be'],
    [`publish_event('s', 'a', '1', headers => '[]')`, 'object of strings'],
    [`publish_event('s', 'a', '1', headers => '{"a":1}')`, 'object of strings'],
    [`publish_event('s', 'a', '1', headers => jsonb_build_object('a', repeat('x', 8192)))`, '8 KiB'],
    [`publish_event('s', 'a', '1', idempotency_key => '')`, 'idempotency_key must be'],
    [`send_message('', '1')`, 'queue must be'],
    [`send_message('q', repeat('1', 4194305))`, '4 MiB'],
    [`send_message('q', '1', headers => '[]')`, 'object of strings'],
    [`send_message('q', '1', max_attempts => 0)`, 'max_attempts must be'],
    [`send_message('q', '1', at => 'infinity')`, 'at must be'],
    [`send_message('q', '1', at => now(), delay_ms => 1)`, 'cannot be combined'],
    [`send_message('q', '1', dedupe_mode => 'replace')`, 'need a dedupe_key'],
  ])('refuse %s', async (call, message) => {
    await expect(run(`select millrace.${call}`)).rejects.toThrow(message)
    // later events of a transaction take a shortcut
    const earlier = `select millrace.publish_event('s', 'a', '1'),
      millrace.append('millrace.webhooks', '{a}', '{null}', '{1}', '{null}', null, null)`
    await expect(run(`${earlier}; select millrace.${call}`)).rejects.toThrow(message)
  })
})
