// Stored sources of Twilio and Meta can have older event types. The real last release takes part, as it does for users.
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { run } from '../../cli/support/run.ts'
import { createSender } from '../../webhooks/inbound/support/senders.ts'
import { serverEnv } from './support/api.ts'
import { createPlace, createPlaceOf, select } from './support/database.ts'
import { restoreRows, runScript } from './support/fixture.ts'
import { checkOut, runCommand, startServer, type Release, type Server } from './support/releases.ts'

const timeout = 400_000
const files = await readMigrationFiles()

let release: Release
beforeAll(() => void (release = checkOut(12)), timeout)
afterAll(() => release.remove())

/** The message with which `migrate` refuses, having changed nothing. */
async function refusalOf(db: Db): Promise<string> {
  const applied = () => select(db, 'select name from millrace.migrations order by name')
  const before = await applied()
  const error = await migrate(db, { files }).catch((thrown) => thrown)
  expect(error).toMatchObject({ code: 'CONFLICT' })
  expect(await applied()).toEqual(before)
  return error.message
}

const statementIn = (refusal: string): string => /`(update .*)`/.exec(refusal)![1]!

/** Stores a source of Meta. The result sends it a message of Messenger, and returns the type of its event. */
async function putMeta({ api, port }: Server, name: string, more = {}): Promise<() => Promise<string>> {
  const { input, signed } = await createSender('meta', name)
  await api(`PUT /sources/${name}`, { provider: 'meta', secret: input.secret, ...more })
  return async () => {
    const entry = [{ id: crypto.randomUUID(), messaging: [{ message: { text: 'Hi' } }] }]
    const request = await signed(JSON.stringify({ object: 'page', entry }))
    expect((await fetch(`http://127.0.0.1:${port}/in/${name}`, { ...request, method: 'POST' })).status).toBe(
      200,
    )
    return (await api<{ events: { type: string }[] }>(`GET /streams/${name}/events`)).events.at(-1)!.type
  }
}

it(
  '`migrate` refuses old types until its advice is followed, and then 0.9.0 only gives new ones',
  { timeout },
  async () => {
    const { db, url } = await createPlace()
    const env = { ...serverEnv, DATABASE_URL: url }
    await runCommand(release, ['migrate'], env)
    const old = await startServer(release, 'serve', env)
    onTestFinished(async () => void (await old.stop()))
    const chat = await putMeta(old, 'chat', { typeVersion: 1 })
    const modern = await putMeta(old, 'modern')
    expect([await chat(), await modern()]).toEqual(['page', 'messages'])

    const refusal = await refusalOf(db)
    expect(refusal).toContain('are gone: chat. Nothing was changed. (1) Let the jobs')
    expect(await run(['migrate', '--dry-run'], { env })).toMatchObject({
      code: 1,
      err: expect.stringContaining('are gone: chat.'),
    })
    await runScript(db, statementIn(refusal))
    expect(await chat()).toBe('messages')

    // for this provider, the version has no effect
    await old.api('PUT /sources/reused', { provider: 'github', secret: 'secret', typeVersion: 1 })
    await migrate(db, { files })
    const later = [
      await putMeta(old, 'reused'),
      await putMeta(old, 'new'),
      await putMeta(old, 'asks', { typeVersion: 1 }),
    ]
    for (const typeOfNext of [chat, modern, ...later]) expect(await typeOfNext()).toBe('messages')
  },
)

it('a source from before types had versions gets there through 0.9.0', { timeout }, async () => {
  const { db, url } = await createPlaceOf(3)
  await restoreRows(db, 3)
  await runScript(db, `update "millrace".sources set provider = 'twilio'`)
  expect(await refusalOf(db)).toContain(
    'code, stored. Nothing was changed. (1) Migrate and deploy with Millrace 0.9.0',
  )
  await runCommand(release, ['migrate'], { ...serverEnv, DATABASE_URL: url })
  await runScript(db, statementIn(await refusalOf(db)))
  expect((await migrate(db, { files })).applied).toContain(files.at(-1)!.name)
  expect(await select(db, 'select name from millrace.sources order by name')).toEqual(['code', 'stored'])
})
