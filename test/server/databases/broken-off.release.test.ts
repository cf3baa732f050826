import { sql } from 'drizzle-orm'
import { createClient } from 'millrace/client'
import { expect, it } from 'vitest'
import { moveTenant } from '../../../src/server/databases/move-tenant.ts'
import { settleMoves } from '../../../src/server/databases/settle-moves.ts'
import { createSharedSettings } from '../../../src/server/databases/shared-settings.ts'
import { startDelivery } from '../../../src/runtime/node/start-delivery.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createInstallation, type Installation } from './support/installation.ts'

/** Each of them leaves another state behind. */
const changes = /^\s*(insert|update|delete)|(import|begin|end|settle|hold|forget|enter|erase)_[a-z]+"?\(/i

/** The databases as a process sees them that is killed right after its change of that number. */
function dyingAfter({ databases }: Installation, change: number): Installation['databases'] {
  let changed = 0
  return new Map(
    Array.from(databases, ([name, db]) => {
      const counting = countStatements(db)
      counting.before(() => {
        if (changed >= change) throw new Error('killed')
      })
      counting.after((text) => {
        if (changes.test(text) && ++changed >= change) throw new Error('killed')
      })
      return [name, counting.db]
    }),
  )
}

it('W1, W3: a move that is killed at any point keeps nothing waiting, and can be repeated', async () => {
  const installation = await createInstallation(['home', 'eu'])
  const { app, rootKey: key, databases, sealer } = installation
  const receiver = await startReceiver()
  const fetch = async (input: unknown, init?: RequestInit) => app.fetch(new Request(input as string, init))
  const client = createClient({
    ...{ url: 'http://millrace.test', key },
    fetch: fetch as typeof globalThis.fetch,
  })
  const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  const ports = { ...createSystemPorts(), log: silentLog }
  const deliveries = [...databases.values()].map((db) => startDelivery({ db, settings, sealer, ports }))
  const textOf = ({ body }: { body: Buffer }) => (JSON.parse(String(body)) as { data: string }).data
  const sentTo = (path: string) => receiver.requests.filter((one) => one.path === path).map(textOf)
  const publish = (tenant: string, data: string) =>
    client
      .stream('orders')
      .publish({ type: 'made', key: 'of several', tenant, data }, { idempotencyKey: data })
  const arrives = (data: string) =>
    receiver.waitFor((all) => all.filter((one) => textOf(one) === data).length >= 2, 20_000)
  // what is for all customers fails until the tenant's process was killed
  let failing = ''
  receiver.answer((request) => ({
    status: request.path === '/all' && textOf(request) === failing ? 500 : 200,
  }))
  const hook = { stream: 'orders', scheduleMs: [0, 50], maxAttempts: 50, jitterPercent: 0 }
  try {
    await client.webhooks.create({ ...hook, url: `${receiver.url}/all`, allTenants: true })
    await createSharedSettings(databases).copyTo('eu')
    await client.tenants.put('there')
    await moveTenant(databases, ports, { tenant: 'there', to: 'eu' })
    await client.webhooks.create({ ...hook, url: `${receiver.url}/there`, tenant: 'there' })
    for (let change = 1, killed = true; killed; change++) {
      const tenant = `t${change}`
      await client.webhooks.create({ ...hook, url: `${receiver.url}/${tenant}`, tenant })
      failing = `${tenant} first`
      await publish(tenant, failing)
      await arrives(failing)
      const moving = moveTenant(dyingAfter(installation, change), ports, { tenant, to: 'eu' })
      killed = await moving.then(
        () => false,
        (error: unknown) => String((error as Error).cause ?? error).includes('killed'),
      )
      for (const db of databases.values()) {
        // its lock and its hold have run out
        await db.drizzle.execute(sql`delete from millrace.locks`)
        await db.drizzle.execute(
          sql`update millrace.placements set held_until = now() where held_until is not null`,
        )
      }
      for (const name of databases.keys()) await settleMoves(databases, name)
      failing = ''
      await publish('there', `there ${change}`)
      await arrives(`there ${change}`)
      const { offset } = await publish(tenant, `${tenant} second`)
      await arrives(`${tenant} second`)
      await moveTenant(databases, ports, { tenant, to: 'eu' })
      expect(await publish(tenant, `${tenant} second`)).toMatchObject({ offset })
      await publish(tenant, `${tenant} third`)
      await arrives(`${tenant} third`)
      const events = ['first', 'second', 'third'].map((one) => `${tenant} ${one}`)
      expect(sentTo(`/${tenant}`)).toEqual(events)
      const toAll = sentTo('/all').filter((data) => data.startsWith(`${tenant} `))
      expect(toAll.slice(toAll.lastIndexOf(events[0]!))).toEqual(events)
    }
  } finally {
    await Promise.all(deliveries.map((one) => one.stop({ withinMs: 1_000 })))
    await receiver.close()
    await installation.close()
  }
}, 120_000)
