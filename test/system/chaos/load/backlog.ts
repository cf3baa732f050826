import { setTimeout as delay } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { resumeTenant, suspendTenant } from '../../../../src/admin/tenants/change-tenant.ts'
import { createMillrace } from '../../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { deleteWebhook } from '../../../../src/webhooks/registry/delete-webhook.ts'
import { pauseWebhook } from '../../../../src/webhooks/registry/set-state.ts'
import { backlogGaps } from '../../../support/backlog-gaps.ts'
import { startReceiver } from '../../../support/receiver.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { attemptOnce, persist, type Run } from './run.ts'

const stream = 'customers'
const tenants = ['initech', 'hooli']

/**
 * Changes webhooks in every way that gives them work or takes it away, until it is to be quiet. After each change, it checks the
 * backlog of all streams. These webhooks have a stream of their own, because the other checks allow no seeks or trims.
 */
export async function watchBacklog(run: Run): Promise<void> {
  const { services, history, random, quiet } = run
  const db = createNodePostgresDb({ url: services.databaseUrl })
  const store = createMillrace({ db, webhooks: { targets: { allowInsecure: true } } })
  const receiver = await startReceiver()
  const query = (text: string): Promise<object[]> => runQuery(db, sql.raw(text))
  const list = async (): Promise<string[]> =>
    (await store.webhooks.list({ stream, limit: 100 })).webhooks.map(({ id }) => id)
  const add = (tenant: string | null): Promise<object> => {
    const id = `${tenant}-${random.whole(1, 4)}`
    return store.webhooks.import(stream, [
      orAllTenants({ id, tenant, url: `${receiver.url}/${id}`, from: 'start' }),
    ])
  }
  // the store's own pause and suspension would wait for a frozen forwarder
  const changes: ((id: string, offset: number) => Promise<unknown>)[] = [
    () => add(random.pick([...tenants, null])),
    (id) => pauseWebhook(db, id),
    () => suspendTenant(db, tenants[0]!),
    (id, offset) => store.webhooks.seek(id, { offset }),
    (id) => store.webhooks.resume(id),
    () => resumeTenant(db, tenants[0]!),
    (_, offset) => store.stream(stream).trim(offset),
  ]
  try {
    for (const tenant of [...tenants, null]) await persist(run, 'import', () => add(tenant))
    const offsets: number[] = []
    let id = ''
    for (let turn = 0; !quiet.aborted; await delay(random.whole(50, 200))) {
      await attemptOnce(run, 'change a webhook', async () => {
        const event = { type: 'changed', tenant: random.pick(tenants), data: turn }
        offsets.push((await store.stream(stream).publish(event)).offset)
        // as a drain does: forwarders only move `through` at a start, or after thousands of events
        await query(
          `select millrace.refresh_backlog(array[millrace.ensure_stream('${stream}')], '36 hours', '{}')`,
        )
        if (turn % changes.length === 0) id = random.pick(await list())
        await changes[turn++ % changes.length]!(id, random.pick(offsets.slice(-5)))
        history.backlogChecks.push(await backlogGaps(query))
      })
    }
    await persist(run, 'delete', async () => Promise.all((await list()).map((one) => deleteWebhook(db, one))))
  } finally {
    await store.close()
    await receiver.close()
  }
}
