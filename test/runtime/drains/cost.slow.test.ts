import { afterEach, beforeEach, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { countServerStatements, trackServerStatements } from '../../support/server-statements.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { withKey } from '../../support/encryption.ts'

trackServerStatements()

const rounds = 6

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

/** More customers with a webhook and a delivered event each, and as many idle queues with a target. */
async function grow(count: number): Promise<void> {
  for (let from = 0; from < count; from += 1000)
    await world.publishFor(Array.from({ length: 1000 }, (_, n) => `t${from + n}`))
  await world.sql(`
    insert into millrace.tenants (name) select 't' || n from generate_series(0, ${count - 1}) n on conflict do nothing;
    insert into millrace.webhooks
        (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
      select 'wh_' || e.tenant, e.stream_id, e.tenant, '${world.receiver.url}', 'key', 'standard', 'v1', 'active', 10, 15000, e."offset"
      from millrace.events e where e.tenant like 't%';
    insert into millrace.queues (name, target_url, target_timeout_ms, target_secret)
      select 'idle-' || n, q.target_url, 1000, 'whsec_${btoa('a secret for all these queues')}' from millrace.queues q, generate_series(1, ${count}) n;
    update millrace.routed_streams set through = (select max("offset") from millrace.events)`)
}

it.for(['never', 'while small', 'after growing'])(
  'an event takes 4 statements and a job 5, with as many buffers for 3,000 customers as for one (analyzed %s)',
  async (analyzed, { skip }) => {
    const counted = (await countServerStatements(world.url)) ?? skip('needs pg_stat_statements')
    // one session, whose plans are cached; and no time passes, so that a slow machine adds no polls
    const db = createNodePostgresDb({ url: world.url, maxConnections: 1 })
    const ports = createSystemPorts()
    const edge = createEdge({ ...ports, clock: stoppedClock(ports.clock) }, { openDb: () => db })
    const wakes: unknown[] = []
    const MILLRACE_QUEUE = { send: async (wake: unknown) => wakes.push(wake) }
    const env = { DATABASE_URL: world.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1', MILLRACE_QUEUE }
    const left: Promise<unknown>[] = []
    const deliver = edge.deliver(env, (work) => void left.push(work))
    const store = createMillrace({ db, deliver, webhooks: { targets: { allowInsecure: true } } })
    world.onClose(() => store.close())
    await world.webhook({ tenant: 'zulu' })
    await store.queue('jobs').configure({ target: { url: world.receiver.url } })

    /** A round that plans again also reads the catalog. Other tests' migrations can cause that, so the cheapest one counts. */
    async function costOf(write: () => Promise<unknown>) {
      let buffers = Infinity
      for (let round = 0; round < rounds; round++) {
        await counted.reset()
        await write()
        await Promise.all(left.splice(0))
        await edge.drainWakes(env, wakes.splice(0), 60_000)
        buffers = Math.min(buffers, await counted.buffers())
      }
      return { statements: await counted.total(), buffers }
    }
    const costs = async () => ({
      event: await costOf(() => store.stream('orders').publish({ type: 'a', tenant: 'zulu', data: 1 })),
      job: await costOf(() => store.queue('jobs').send({ data: 1 })),
    })

    if (analyzed === 'while small') await world.sql('analyze')
    const few = await costs()
    await grow(3_000)
    if (analyzed === 'after growing') await world.sql('analyze')
    const many = await costs()
    expect(world.receiver.requests).toHaveLength(4 * rounds)
    expect(wakes).toEqual([])
    expect(many).toMatchObject({ event: { statements: 4 }, job: { statements: 5 } })
    expect(many.event.buffers).toBeLessThan(2 * few.event.buffers)
    expect(many.job.buffers).toBeLessThan(2 * few.job.buffers)
  },
)
