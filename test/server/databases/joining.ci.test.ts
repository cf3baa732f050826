import { sql } from 'drizzle-orm'
import { afterEach, describe, expect, it } from 'vitest'
import { joinDatabases } from '../../../src/server/databases/join-databases.ts'
import { placeTenant, type Databases } from '../../../src/server/databases/placements.ts'
import { createSharedSettings } from '../../../src/server/databases/shared-settings.ts'
import { readOwner } from '../../../src/postgres/db/environment.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { getWebhook } from '../../../src/webhooks/registry/get-webhook.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startProcess } from '../../support/start-process.ts'
import { createInstallation } from './support/installation.ts'
import { sealer } from '../../support/encryption.ts'

const closing: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const close of closing.splice(0).toReversed()) await close()
})

async function createDatabases(...names: string[]): Promise<Databases> {
  const databases = new Map()
  for (const name of names) {
    const { url, drop } = await createMigratedDatabase()
    const db = createNodePostgresDb({ url })
    closing.push(drop, () => db.close())
    databases.set(name, db)
  }
  return databases
}
/** The same databases, as another list names them: `{ eu: 'home' }` calls the one called home "eu". */
const listed = (databases: Databases, names: Record<string, string>): Databases =>
  new Map(Object.entries(names).map(([name, before]) => [name, databases.get(before)!]))

describe('joining databases', () => {
  it('refuses a list that begins with another database, and changes nothing', async () => {
    const databases = await createDatabases('home', 'eu', 'us')
    await joinDatabases(databases)
    await expect(
      joinDatabases(listed(databases, { eu: 'eu', home: 'home', us: 'us' })),
    ).rejects.toMatchObject({
      code: 'CONFLICT',
      message: 'the database "eu" is not the home database of its installation: list the home database first',
    })
    await joinDatabases(databases)
  })

  it('names a database that has already been used, and leaves the new ones new', async () => {
    const databases = await createDatabases('new', 'used', 'other')
    await joinDatabases(listed(databases, { used: 'used' }))
    await expect(joinDatabases(databases)).rejects.toThrow('the database "used" has already been used')
    await joinDatabases(listed(databases, { used: 'used', new: 'new', other: 'other' }))
  })

  it('can be done by several processes at once', async () => {
    const databases = await createDatabases('home', 'eu', 'us')
    await expect(Promise.all([1, 2, 3].map(() => joinDatabases(databases)))).resolves.toHaveLength(3)
  })

  it('waits for another process that has joined one, but not committed that yet', async () => {
    const databases = await createDatabases('home', 'eu')
    const { installationId } = await readOwner(databases.get('home')!)
    let joining: Promise<void> | undefined
    await databases.get('eu')!.transaction(async ({ drizzle }) => {
      await drizzle.execute(
        `select millrace.join_installation('eu', '${installationId}', 30000000000)::text as joined`,
      )
      joining = joinDatabases(databases)
      // it fails at once, or waits for this transaction
      await Promise.race([joining, sleep(systemClock, 300)])
    })
    await expect(joining).resolves.toBeUndefined()
  })

  it('renames a database only while no tenant lives there', async () => {
    const databases = await createDatabases('home', 'eu')
    await joinDatabases(databases)
    const renamed = listed(databases, { home: 'home', europe: 'eu' })
    await joinDatabases(renamed)
    await placeTenant(renamed, systemClock, { tenant: 'acme', database: 'europe' })
    await expect(joinDatabases(databases)).rejects.toThrow(
      'the database "eu" has tenants as "europe": keep that name',
    )
    await joinDatabases(renamed)
  })

  it('never replaces what belongs to all customers in the home database, or in another installation', async () => {
    const databases = await createDatabases('home', 'eu')
    await joinDatabases(databases)
    const home = databases.get('home')!
    const input = { stream: 's', url: 'https://example.com/' }
    const { id } = await createWebhook(home, input, { sealer, policy: {} })
    const reversed = listed(databases, { eu: 'eu', home: 'home' })
    await expect(createSharedSettings(reversed).copyTo('home')).rejects.toMatchObject({ code: 'CONFLICT' })
    expect((await getWebhook(home, id)).url).toBe(input.url)
    const { installation } = home.tables
    await runQuery(home, sql`update ${installation} set id = gen_random_uuid()`)
    await expect(createSharedSettings(databases).copyTo('eu')).rejects.toMatchObject({ code: 'CONFLICT' })
  })
})

it('a process that fails to start on the home database stops its work on the others', async () => {
  const { urls, close } = await createInstallation(['home', 'eu'])
  closing.push(close)
  const env = { MILLRACE_DATABASES: `renamed=${urls.get('home')},eu=${urls.get('eu')}` }
  await expect(startProcess(env)).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
})
