// The test makes the relay's ticks itself, so a relay is lost when the test stops ticking.
import { describe, expect, it, onTestFinished } from 'vitest'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { createNotifier } from '../../../src/postgres/wakes/notifier.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { connect, publish, valueOf } from './support/sql-sessions.ts'

const patience = { timeout: 20_000 }

/** A writer that may only publish, beside an open transaction that notifies. */
async function open() {
  const role = await createRuntimeRole(publishGrantStatements)
  onTestFinished(role.drop)
  const [owner, first, writer] = await Promise.all([role.ownerUrl, role.ownerUrl, role.url].map(connect))
  await owner.query(publish('orders'))
  const subject = await valueOf(owner, `select 's' || id from millrace.streams where name = 'orders'`)
  await first.query(`begin; ${publish('other')}`)
  const payloads: string[] = []
  await owner.on('notification', ({ payload }) => payloads.push(payload!)).query('listen "millrace.wake"')
  const tick = (offerMs: number) => valueOf(owner, `millrace.relay_tick(${offerMs})`)
  async function heard(pattern = /^[sq]\d/) {
    await owner.query('notify "millrace.wake"')
    return payloads.splice(0).filter((payload) => pattern.test(payload))
  }
  /** Holds the writer's commit after it has relied on the relay, as a slow disk does. Returns what lets it go on. */
  async function stallCommit() {
    await owner.query('select pg_advisory_lock(1)')
    await writer.query(`create temp table slow ();
      create function pg_temp.stall() returns trigger language plpgsql as 'begin perform pg_advisory_lock(1); return null; end';
      create constraint trigger stall after insert on slow initially deferred for each row execute function pg_temp.stall()`)
    const pid = await valueOf(writer, 'pg_backend_pid()')
    await offer()
    const committed = writer.query(`${publish('orders')}; insert into slow default values`)
    await expect.poll(() => valueOf(owner, `pg_blocking_pids(${pid})`), patience).toHaveLength(1)
    return () => Promise.all([owner.query('select pg_advisory_unlock(1)'), committed])
  }
  const offer = () => tick(4_900).then(() => tick(4_900))
  const state = () => valueOf(owner, 'millrace.relay_state()')
  return { role, owner, writer, subject, tick, offer, heard, state, stallCommit }
}

async function listen(url: string, mostSessions = Infinity) {
  const db = createNodePostgresDb({ url })
  let sessions = 0
  const notifier = createNotifier({
    connect: () => (++sessions > mostSessions ? Promise.reject(new Error('no room')) : db.connectDirect()),
    schema: db.schema,
    ports: { ...createSystemPorts(), log: silentLog },
  })
  onTestFinished(() => notifier.close().then(() => db.close()))
  notifier.start()
  await notifier.waitFor('listening')
  const woken: string[] = []
  notifier.onWake((subject) => woken.push(subject))
  return woken
}

it('N7: each kind of writer leaves its wake, and the next tick sends it once', async () => {
  const { owner, writer, offer, tick, heard } = await open()
  await owner.query(`create table public.t (id serial primary key); select millrace.watch_table('public.t', '{id}');
    insert into public.t default values`)
  for (const [client, write] of [
    [writer, publish('orders')],
    [writer, `select millrace.append_one('orders', 'a', null, '1', null, null, null, null, null, 'relay')`],
    [writer, `begin isolation level serializable; ${publish('orders')}; commit`],
    [writer, `begin; savepoint a; ${publish('orders')}; rollback to a; ${publish('orders')}; commit`],
    [owner, `select millrace.send_message('mail', '1')`],
    [owner, 'insert into public.t default values'],
  ] as const) {
    await offer().then(() => heard())
    await client.query(write)
    expect(await heard(), write).toEqual([])
    await offer()
    expect(await heard(), write).toHaveLength(1)
  }
  await writer.query(`begin; ${publish('orders')}; rollback`)
  await tick(0)
  expect(await heard()).toEqual([])
  expect(await valueOf(owner, 'select count(*)::integer from millrace.left_wakes')).toBe(1)
})

it('N7: a transaction notifies by itself if it cannot rely on the relay at its commit', async () => {
  const { role, owner, writer, subject, offer, tick, heard, state } = await open()
  await tick(4_900)
  await writer.query(publish('orders'))
  expect(await heard(), 'listeners only hear of the relay with this tick').toEqual([subject])
  for (const between of ['select', 'set constraints all immediate']) {
    await offer().then(() => heard())
    await writer.query(`begin; ${publish('orders')}`)
    await writer.query(between)
    await tick(0)
    expect(await state(), between).toBe('off')
    await writer.query('commit')
    expect(await heard(), between).toEqual([subject])
  }
  await owner.query(
    `select setval('millrace.relay_until', (1000 * extract(epoch from now() + '1 hour'))::bigint)`,
  )
  await writer.query(publish('orders'))
  expect(await heard(), 'the clock has stepped back').toEqual([subject])
  await offer().then(() => heard())
  await writer.query(`begin; set constraints all immediate; ${publish('orders')}; commit`)
  expect(await heard(), 'no trigger waits for the commit').toEqual([subject])
  await owner.query(`revoke all on function millrace.leave_wake from ${role.role}`)
  await writer.query(`select pg_current_xact_id(), millrace.wake_stream(7)`)
  expect(await heard(), 'the role lacks the grant').toEqual(['s7'])
})

it('N7: the relay only closes after the last commit that relies on it, also if a tick rolls back', async () => {
  const { owner, subject, tick, heard, state, stallCommit } = await open()
  const finish = await stallCommit()
  await tick(0)
  expect(await state()).toBe('closing')
  await finish()
  await owner.query('begin; select millrace.relay_tick(0); rollback')
  expect([await state(), await heard()]).toEqual(['closing', []])
  await owner.query('call millrace.relay_wakes()')
  expect([await state(), await heard()]).toEqual(['off', [subject]])
})

it('N7: ignores the position that the relay of another server has left in a dump', async () => {
  const { owner, writer, subject, offer, heard } = await open()
  await offer()
  await owner.query(
    `insert into millrace.left_wakes values ('4000000000', 'elsewhere', '4000000000:4000000000:')`,
  )
  await writer.query(publish('orders'))
  await offer()
  expect(await heard()).toEqual([subject])
})

describe('after the relay is lost', () => {
  it.each([
    ['that has heard it', true, Infinity],
    ['that connects later, and gets no session for a relay', false, 2],
  ])('N7: a listener %s is woken for a slow commit', async (_, isEarly, sessions) => {
    const { role, subject, tick, state, stallCommit } = await open()
    const early = isEarly && (await listen(role.ownerUrl, sessions))
    const finish = await stallCommit()
    await tick(1)
    const woken = early || (await listen(role.ownerUrl, sessions))
    await finish()
    await expect.poll(() => woken, patience).toContain(subject)
    await expect.poll(state, patience).toBe('off')
  })

  it('N7: a listener without the grants polls, also if it connects later', async () => {
    const { role, offer } = await open()
    await offer()
    const woken = await listen(role.url)
    await expect.poll(() => woken, patience).toEqual(['all'])
    woken.length = 0
    await offer()
    await expect.poll(() => woken, patience).toEqual(['all'])
  })

  it('N7: a check of a lost relay asks listeners to poll', async () => {
    const { owner, offer, heard } = await open()
    await offer().then(() => heard())
    await owner.query('select millrace.check_relay()')
    expect(await heard(/ all /)).toEqual(['again all relay', 'soon all relay'])
    await owner.query('begin isolation level serializable; select millrace.check_relay(); commit')
    expect(await heard(/ all/), 'its session cannot tick').toEqual(['again all', 'soon all'])
  })
})
