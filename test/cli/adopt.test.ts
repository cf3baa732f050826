import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../src/postgres/db/port.ts'
import { createWebhook } from '../../src/webhooks/registry/create-webhook.ts'
import type { TestDatabase } from '../support/database.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { run, type CommandResult } from './support/run.ts'
import { sealer } from '../support/encryption.ts'

let database: TestDatabase
let db: Db
beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  const input = { stream: 'orders', url: 'https://example.com/hook' }
  await createWebhook(db, input, { sealer, policy: {} })
})
afterAll(async () => {
  await db.close()
  await database.drop()
})

const adopt = (...flags: string[]): Promise<CommandResult> =>
  run(['adopt', ...flags], { env: { DATABASE_URL: database.url } })

describe('millrace adopt', () => {
  it('tells what it would do, in a dry run', async () => {
    const { code, out } = await adopt('--environment', 'preview-12', '--dry-run')
    expect(code).toBe(0)
    expect(out).toMatch(/^would adopt schema millrace: Postgres at /)
    expect(out).toMatch(/^ {2}webhooks paused {2}1$/m)
    expect(out).toMatch(/^ {2}queues paused {4}0$/m)
    // the id is drawn when it is done
    expect(out).toMatch(/^ {2}installation id {2}[0-9a-f-]{36} -> a new one$/m)
  })

  it('refuses a misspelled setting, without which it would work on another schema', async () => {
    const env = { DATABASE_URL: database.url, MILLRACE_SHEMA: 'hooks' }
    const { code, err } = await run(['adopt', '--environment', 'preview-12', '--dry-run'], { env })
    expect([code, err]).toEqual([1, expect.stringContaining('rename it to MILLRACE_SCHEMA')])
  })

  it('warns of another unknown setting', async () => {
    const env = { DATABASE_URL: database.url, MILLRACE_LISTN: '0' }
    const { err } = await run(['adopt', '--environment', 'preview-12', '--dry-run'], { env })
    expect(err).toBe('warning Unknown variable MILLRACE_LISTN: did you mean MILLRACE_LISTEN?\n')
  })

  it('W7: tells what it has done', async () => {
    const { code, out, err } = await adopt('--environment', 'preview-12')
    expect([code, err]).toEqual([0, ''])
    expect(out).toMatch(/^✓ adopted schema millrace/)
    expect(out).toMatch(/^ {2}environment {6}\(none\) -> preview-12$/m)
    expect(out).toMatch(/^ {2}installation id {2}[0-9a-f-]{36} -> [0-9a-f-]{36}$/m)
    expect(out).toMatch(/^ {2}leases dropped {3}0 of webhooks, 0 of messages, 0 of locks$/m)
    expect(out).not.toContain(new URL(database.url).password)
  })

  it('refuses what has the name already, and says how to do it all the same', async () => {
    const { code, err } = await adopt('--environment', 'preview-12')
    expect(code).toBe(1)
    expect(err).toContain('already belongs to "preview-12"; use --again to adopt it anyway')
    expect(await adopt('--environment', 'preview-12', '--again')).toMatchObject({ code: 0 })
  })

  it('only gives the name where that is asked', async () => {
    const { code, out } = await adopt('--environment', 'production', '--keep-identity')
    expect(code).toBe(0)
    expect(out).toMatch(/^ {2}environment {6}preview-12 -> production$/m)
    expect(out).toMatch(/^ {2}installation id {2}[0-9a-f-]{36}, as before$/m)
  })

  it('keeps the name that the database has when it is given none, and refuses what can be none', async () => {
    const { code, out } = await adopt('--again')
    expect(code).toBe(0)
    expect(out).toContain('production -> production')
    for (const name of ['', 'a b', '-x', 'ü', 'a\n', 'x'.repeat(65)]) {
      const refused = await adopt(`--environment=${name}`)
      expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('environment must be 1 to 64') })
    }
  })
})
