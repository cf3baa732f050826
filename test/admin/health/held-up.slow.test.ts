import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { stalls, stuck } from '../../../src/admin/findings/state-findings.ts'
import { listAdditions } from '../../../src/admin/health/additions.ts'
import { readStalls } from '../../../src/admin/health/stalls.ts'
import { readStuck } from '../../../src/admin/health/stuck.ts'
import type { Stuck } from '../../../src/base/api/stuck.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { randomHex } from '../../../src/admin/keys/api-key.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { withKey } from '../../support/encryption.ts'

const refuse = `create function public.refuse() returns trigger language plpgsql as $$ begin raise 'a secret value'; end $$`
const commandsOf = (advice: string): string[] => advice.split('`').filter((_, index) => index % 2 === 1)

describe('a webhook', () => {
  let world: World
  beforeEach(async () => void (world = await createWorld()))
  afterEach(() => world.close())

  function drain(): Promise<unknown> {
    const env = { DATABASE_URL: world.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
    return createEdge(createSystemPorts(), { openDb: () => world.db }).drainAll(env, 60_000)
  }

  /** A session's age can't be driven, so this waits until it counts. */
  async function forget(statement: string) {
    const session = await world.transaction(`set application_name = 'psql \`drop\`'; ${statement}`)
    session.on('error', () => {})
    const { pid } = (await session.query<{ pid: number }>('select pg_backend_pid() as pid')).rows[0]!
    const isOld = `select from pg_stat_activity where pid = ${pid} and xact_start < now() - interval '5 seconds'`
    return { session, pid, aged: () => world.until(isOld, (rows) => rows.length > 0) }
  }

  async function stall(): Promise<void> {
    await world.publish(['k'])
    await world.sql(`update millrace.events set published_at = now() - interval '3 minutes';
      update millrace.webhooks set updated_at = now() - interval '3 minutes'`)
  }

  it('O2: is named with the index that refuses its responses', async () => {
    await world.sql('create index by_answer on millrace.attempts (webhook_id, answer)')
    world.receiver.answer({ status: 500, body: randomHex(4_500) })
    const { id } = await world.webhook({ tenant: 'acme' })
    await world.publishFor(['acme'])
    await drain()
    const found = (await readOverview(world.db)).stuck
    expect(found).toMatchObject([{ kind: 'stream', name: 'orders', needs: 'write', level: 'warn', count: 1 }])
    expect(found[0]!.summary).toContain(`the webhook ${id} of acme without their responses`)
    expect(found[0]!.summary).toContain('the index by_answer')
    await world.sql(`update millrace.set_aside set retry_at = now() - interval '61 seconds'`)
    expect(await readStuck(world.db)).toEqual([])
  })

  it('O2: is named with the trigger that refuses its lease, and goes on after the advice', async () => {
    const { id } = await world.webhook()
    await stall()
    await world.sql(`${refuse};
      create trigger audit after update on millrace.webhooks for each row execute function public.refuse();
      create index unrelated on millrace.locks (name)`)
    await drain()
    await world.sql(`update millrace.set_aside set retry_at = now() + interval '1 hour' where kind <> 'all'`)
    const [finding] = await stuck(world.db)
    expect(finding!.text).toContain(`stream orders has held back the webhook ${id} since`)
    expect(finding!.text).toContain('The cause may be the trigger audit on webhooks.')
    expect(finding!.text).not.toContain('secret')
    expect((await readStalls(world.db)).oldest).toMatchObject([{ name: id, cause: 'error' }])

    await world.sql('drop trigger audit on millrace.webhooks')
    for (const command of commandsOf(finding!.text)) await world.sql(command)
    await drain()
    expect(world.receiver.requests).toHaveLength(1)
    expect(await stuck(world.db)).toEqual([])
  })

  it('O2: is named with the session that has locked its deliveries, but not for a short lock', async () => {
    world.receiver.answer({ status: 500 })
    const { id } = await world.webhook({ scheduleMs: [0, 60_000] })
    await world.publish(['k'])
    await drain()
    await world.sql(
      'update millrace.deliveries set due_at = now(); update millrace.webhooks set due_at = now()',
    )
    const { pid, aged } = await forget('delete from millrace.deliveries')
    await forget('lock millrace.locks in row exclusive mode')
    world.receiver.answer({ status: 200 })
    world.start()
    await world.until(`select from millrace.set_aside where kind = 'webhook'`, (rows) => rows.length > 0)
    expect(await readStuck(world.db)).toEqual([])

    await aged()
    await expect.poll(() => readStuck(world.db), { timeout: 20_000 }).toHaveLength(1)
    const [{ summary, advice }] = (await readStuck(world.db)) as [Stuck]
    expect(summary).toContain(`the webhook ${id} since`)
    expect(summary).toMatch(
      new RegExp(
        `pid ${pid} \\(\\w+, psql 'drop', idle in transaction, open for \\d+ s, with locks on deliveries\\)$`,
      ),
    )
    for (const command of commandsOf(advice)) await world.sql(command)
    await world.until('select from millrace.deliveries', (rows) => rows.length === 0)
  })

  it('O2: is named with the session that has locked its own row, also under a savepoint', async () => {
    const ids = [(await world.webhook()).id, (await world.webhook()).id, (await world.webhook()).id]
    await stall()
    const lock = (id = ''): string => `select from millrace.webhooks where id = '${id}' for update`
    await world.sql(lock(ids[2]))
    const nested = await forget(`savepoint s; ${lock(ids[1])}; release s`)
    const plain = await forget(lock(ids[0]))
    await plain.aged()
    const { oldest } = await readStalls(world.db)
    const found = ids.map((id) => oldest.find(({ name }) => name === id)!)
    expect(found.map(({ cause }) => cause)).toEqual(['open-transaction', 'open-transaction', 'no-forwarder'])
    expect(found.map(({ advice }) => advice.match(/pid \d+/g))).toEqual([
      [`pid ${plain.pid}`],
      [`pid ${nested.pid}`],
      null,
    ])

    // the advice spares a session that has begun another transaction
    await plain.session.query('commit; begin; select pg_current_xact_id()')
    for (const { advice } of found.slice(0, 2))
      for (const command of commandsOf(advice)) await world.sql(command)
    await plain.session.query('commit')
    await world.until(`select from pg_stat_activity where pid = ${nested.pid}`, (rows) => rows.length === 0)
    await drain()
    expect(world.receiver.requests).toHaveLength(3)
  })

  it('that stalls for no known reason gets a list of additions, and no guess at the encryption key', async () => {
    expect(await listAdditions(world.db)).toEqual([])
    await world.webhook()
    await drain()
    await stall()
    await world.sql(`create policy mine on millrace.attempts using (false);
      create publication feed for table millrace.deliveries, millrace.attempts;
      alter table millrace.attempts add constraint small check (id < 10);
      create table public.notes (webhook text constraint about references millrace.webhooks (id))`)
    const { text } = (await stalls(world.db))[0]!
    expect(text).toContain(
      'check the constraint small on attempts or the policy mine on attempts or the publication feed or the foreign key about on webhooks.',
    )
    expect(text).not.toContain('ENCRYPTION')
  })
})

it('O2: other work is named by its job or queue, unless its note is a day old or its item is gone', async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  await createMillrace({ db: world.db }).queue('mail').send({ data: 1 })
  await world.sql(`insert into millrace.set_aside (kind, name, since, refused_at, retry_at, sql_state)
    select k.kind, k.name, now() - interval '1 hour', now(), now() + k.hours * interval '1 hour', '55P03'
    from millrace.messages m, lateral (values ('alerts', m.queue_id::text, -23), ('sweep', m.queue_id::text, 1), ('deadline', m.id::text, 1),
      ('events', m.queue_id || ' 1', -25), ('choices', 'mail', -1), ('all', '', 1), ('webhook', 'wh_gone', 1), ('sweep', '0', 1)) k (kind, name, hours)`)
  const found = await readStuck(world.db)
  expect(found.map(({ kind, summary }) => `${kind} ${summary.split(' since')[0]}`).toSorted()).toEqual([
    'queue has not applied the deadline of the run 1',
    'queue has not been cleaned up',
    'queue has not published job.failed',
  ])
  for (const { advice } of found) for (const command of commandsOf(advice)) await world.sql(command)
  expect(await readStuck(world.db)).toEqual([])
  await world.sql(`update millrace.set_aside set retry_at = now() where kind = 'choices'`)
  expect(await readStuck(world.db)).toMatchObject([
    { name: 'mail', summary: expect.stringContaining('no runs') },
  ])
})
