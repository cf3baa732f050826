import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { run, start } from '../../cli/support/run.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import {
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  startBrowser,
} from '../../console/support/browser.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'
const patience = { timeout: 20_000, interval: 50 }

describe('a process with several databases', () => {
  let created: TestDatabase[]
  let receiver: Receiver
  let folder: string
  let env: Record<string, string>
  beforeEach(async () => {
    created = await Promise.all([createMigratedDatabase(), createMigratedDatabase()])
    receiver = await startReceiver()
    folder = await mkdtemp(join(tmpdir(), 'millrace-'))
    const list = created.map(({ url }, index) => `${['home', 'eu'][index]}=${url}`)
    await writeFile(join(folder, 'databases'), `# by region\n${list.join('\n')}\n`)
    env = {
      MILLRACE_DATABASES: join(folder, 'databases'),
      MILLRACE_ROOT_KEY: rootKey,
      ...withKey,
      MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    }
  })
  afterEach(async () => {
    await receiver.close()
    await Promise.all(created.map((one) => one.drop()))
    await rm(folder, { recursive: true })
  })

  async function serve(more: Record<string, string> = {}) {
    const command = start(['serve', '--deliver', '--port', '0', '--host', '127.0.0.1'], {
      env: { ...env, ...more },
    })
    await command.until((out) => out.includes('"Serving"'))
    const port = /"port":(\d+)/.exec(command.out())![1]
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
    const call = (method: string, path: string, body?: unknown): Promise<Response> =>
      fetch(`http://127.0.0.1:${port}${path}`, {
        method,
        headers,
        body: body && JSON.stringify(body),
      } as RequestInit)
    return { command, call, url: `http://127.0.0.1:${port}` }
  }

  const bodies = (path: string) =>
    receiver.requests
      .filter((request) => request.path === path)
      .map(({ body }) => JSON.parse(String(body)) as object)

  it('delivers from all of them, to webhooks of tenants and to those for all customers', async () => {
    expect((await run(['migrate'], { env })).out).toContain('one installation of 2 databases: home, eu')
    const { command, call } = await serve()
    expect((await call('PUT', '/v1/tenants/acme?database=eu')).status).toBe(200)
    const hook = (path: string, more = {}) =>
      call('POST', '/v1/webhooks', orAllTenants({ stream: 's', url: receiver.url + path, ...more }))
    expect((await hook('/acme', { tenant: 'acme' })).status).toBe(201)
    expect((await hook('/all')).status).toBe(201)
    for (const tenant of ['acme', 'globex'])
      expect(
        (await call('POST', '/v1/streams/s/events', { type: 'made', data: tenant, tenant })).status,
      ).toBe(201)
    await receiver.waitFor(3, 20_000)
    expect(bodies('/acme')).toMatchObject([{ data: 'acme' }])
    expect(bodies('/all')).toHaveLength(2)
    expect(await (await call('GET', '/v1/databases')).json()).toEqual({
      databases: [
        { name: 'home', home: true, mode: 'listening' },
        { name: 'eu', home: false, mode: 'listening' },
      ],
    })
    const metrics = await (await call('GET', '/metrics')).text()
    expect(metrics).toContain('millrace_webhooks{database="eu",state="active"} 2')
    const moved = await run(['tenants', 'move', 'acme', '--to', 'home'], { env })
    expect([moved.out, moved.code]).toEqual(['✓ acme moved from eu to home: 1 event\n', 0])
    expect((await run(['tenants', 'move', 'acme', '--to', 'home'], { env })).out).toContain(
      'is already in home',
    )
    expect(
      (await call('POST', '/v1/streams/s/events', { type: 'made', data: 2, tenant: 'acme' })).status,
    ).toBe(201)
    await vi.waitFor(() => expect(bodies('/acme')).toMatchObject([{ data: 'acme' }, { data: 2 }]), patience)
    const page = await call('GET', '/v1/streams/s/events?tenant=acme')
    expect(await page.json()).toMatchObject({ events: [{ data: 'acme' }, { data: 2 }] })
    expect((await run(['doctor'], { env })).out).not.toContain('moves')
    command.interrupt()
    expect(await command.done).toBe(0)
  }, 180_000)

  it('notices swapped addresses, a wrong order and a database of another installation', async () => {
    await run(['migrate'], { env })
    // migrated ones are copies of each other
    created.push(await createTestDatabase(), await createTestDatabase())
    const [home, eu, otherHome, otherEu] = created.map(({ url }) => url)
    await run(['migrate'], { env: { MILLRACE_DATABASES: `home=${otherHome}, eu=${otherEu}` } })
    const failures = async (list: string): Promise<string[]> => {
      const { out } = await run(['doctor'], { env: { ...env, MILLRACE_DATABASES: list } })
      return out.split('\n').filter((line) => line.startsWith('✗'))
    }
    expect(await failures(`home=${home}, eu=${eu}`)).toEqual([])
    expect(await failures(`home=${eu}, eu=${home}`)).toEqual([
      expect.stringContaining('the address of the database "home" leads to the database "eu"'),
      expect.stringContaining('the address of the database "eu" leads to the database "home"'),
    ])
    expect(await failures(`eu=${eu}, home=${home}`)).toEqual([
      expect.stringContaining('"eu" is not the home database of its installation: list the home'),
      expect.stringContaining('the database "home" is the home database: list it first'),
    ])
    expect(await failures(`home=${home}, us=postgres://127.0.0.1:1/x, eu=${otherEu}`)).toEqual([
      expect.stringContaining('us, Postgres at 127.0.0.1:1/x: the database gave no answer'),
      expect.stringContaining('the database "eu" belongs to another installation'),
    ])
  }, 180_000)

  it('moves a tenant without waiting for consumers, if asked to', async () => {
    await run(['migrate'], { env })
    const { command, call } = await serve()
    await call('POST', '/v1/streams/s/events', { type: 'made', data: 1, tenant: 'acme' })
    await call('PUT', '/v1/streams/s/consumers/billing', { offset: 0 })
    const move = ['tenants', 'move', 'acme', '--to', 'eu']
    const moving = start(move, { env })
    await moving.until((_, err) =>
      err.includes('billing. To skip this, run the command again with --no-wait'),
    )
    moving.interrupt()
    await moving.done
    expect((await run([...move, '--no-wait'], { env })).code).toBe(0)
    command.interrupt()
    expect(await command.done).toBe(0)
  }, 180_000)

  it.skipIf(!hasBrowser)('shows each of them in the console', async () => {
    await run(['migrate'], { env })
    const { command, call, url } = await serve()
    await call('PUT', '/v1/tenants/acme?database=eu')
    await call('POST', '/v1/streams/here/events', { type: 'made', data: 1 })
    await call('POST', '/v1/streams/there/events', { type: 'made', data: 1, tenant: 'acme' })
    const browser = await startBrowser()
    try {
      const page = await openPage(await openProfile(browser))
      await page.goto(`${url}/streams`)
      await page.getByLabel('API key').fill(rootKey)
      await page.keyboard.press('Enter')
      await page.getByRole('link', { name: 'here', exact: true }).waitFor()
      await page.getByLabel('Database').selectOption('eu')
      await page.waitForURL(`${url}/`)
      await page.goto(`${url}/streams`)
      await page.getByRole('link', { name: 'there', exact: true }).waitFor()
      expect(await page.getByRole('link', { name: 'here', exact: true }).count()).toBe(0)
      expectClean(page)
    } finally {
      await browser.close()
    }
    command.interrupt()
    expect(await command.done).toBe(0)
  })

  it('lets a request wait for a database that starts later than the home database', async () => {
    await run(['migrate'], { env })
    const holder = new pg.Client(created[1]!.url)
    await holder.connect()
    await holder.query('begin; lock table millrace.migrations')
    const { command, call } = await serve()
    const answer = call('GET', '/v1/streams?database=eu')
    expect((await call('GET', '/v1/streams')).status).toBe(200)
    await holder.end()
    const { status } = await answer
    command.interrupt()
    expect([status, await command.done]).toEqual([200, 0])
  })

  it('works with those that answer, and refuses what was never joined', async () => {
    const list = `home=${created[0]!.url}, eu=${created[1]!.url}`
    expect((await run(['serve', '--port', '0'], { env })).err).toContain(
      'the database "home" is on its own so far',
    )
    await run(['migrate'], { env })
    const { command, call } = await serve({ MILLRACE_DATABASES: `${list}, us=postgres://127.0.0.1:1/x` })
    expect((await call('GET', '/v1/streams?database=eu')).status).toBe(200)
    const refused = await call('GET', '/v1/streams?database=us')
    expect([refused.status, refused.headers.get('retry-after')]).toEqual([503, '1'])
    command.interrupt()
    expect(await command.done).toBe(0)
  }, 180_000)
})
