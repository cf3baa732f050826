import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { readContents } from '../../../scripts/start/contents.ts'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import {
  button,
  closePages,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  startBrowser,
  timeout,
} from '../../console/support/browser.ts'
import { isInstalled } from '../../support/installed.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { queryAt, npmStart, runInShell, type NpmStart } from './support/npm-start.ts'

const folder = mkdtempSync(join(tmpdir(), 'millrace-start-'))
const verified = 'Acme has got the webhook, and verified its signature'
const modulesFile = join(folder, 'modules')
const asModule = (code: string): string => `data:text/javascript,${encodeURIComponent(code)}`
const loadHook = asModule(`import { appendFileSync } from 'node:fs'
  export const load = (url, context, next) => (appendFileSync(${JSON.stringify(modulesFile)}, url + '\\n'), next(url, context))`)
const listModules = asModule(`import { register } from 'node:module'; register(${JSON.stringify(loadHook)})`)

// each test goes on with the database of the one before
describe('npm start', { timeout }, () => {
  let server: NpmStart
  const query = (text: string): Promise<unknown[]> => queryAt(server.databaseUrl, text)

  async function restart(more: Record<string, string> = {}): Promise<void> {
    expect(await server.stop()).toBe(0)
    expect(server.output()).not.toMatch(/^! (?!A step failed|A run has failed)/m)
    server = await npmStart(folder, more)
  }

  afterAll(async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  it('prints a rollback, a finished run and a verified webhook, without a click', async () => {
    server = await npmStart(folder, { NODE_OPTIONS: `--import=${listModules}` })
    await Promise.all(
      ['run 1 has done all its steps', verified, '✓ example-events #3 order.placed'].map((line) =>
        server.said(line),
      ),
    )
    expect(server.output()).toMatch(
      /rolled back[^]*placed[^]*"receipt" has sent[^]*"review" has sent[^]*has done all/,
    )
    await expect.poll(() => query('select state from millrace.job_runs')).toEqual([{ state: 'succeeded' }])
  })

  it('loads the source as a bundle, because its modules one by one take several times as long', () => {
    const loaded = readFileSync(modulesFile, 'utf8').split('\n')
    expect(loaded).toContainEqual(expect.stringContaining('/node_modules/hono/'))
    expect(loaded.filter((url) => /\.ts$|\/node_modules\/(drizzle-orm|zod)\//.test(url))).toEqual([])
  })

  it('keeps neither a row, nor an event, a run or a webhook of the order that rolled back', async () => {
    const [rolledBack, committed] = server.output().match(/o_\w+(?=: placed)/g)!
    expect(server.output().match(new RegExp(`(?<=${rolledBack}: )[^.\\n]*`, 'g'))).toEqual([
      'placed, in one transaction with its event',
      'rolled back, which leaves 0 rows',
    ])
    for (const select of [
      'select id from public.example_orders',
      `select data->>'id' as id from millrace.job_runs`,
      `select data::json->>'id' as id from millrace.events where type = 'order.placed'`,
    ])
      expect(await query(select)).toEqual([{ id: committed }])
  })

  it("only lets the server's operators use the example's routes", async () => {
    const client = createClient({ url: server.url, key: server.key })
    const { url } = await client.createPortalLink({ tenant: 'acme', stream: 'example-events' })
    const limited = await Promise.all([
      client.keys.create({ name: 'n', scopes: ['read', 'publish', 'manage'], streamPrefix: 'other' }),
      client.keys.create({ name: 'n', scopes: ['manage'] }),
    ])
    for (const key of ['', url.split('token=')[1], ...limited.map(({ key }) => key)]) {
      const headers = { 'content-type': 'application/json', authorization: `Bearer ${key}` }
      expect((await fetch(`${server.url}/example/orders`, { method: 'POST', headers })).status).toBe(401)
    }
    for (const { id } of limited) await client.keys.revoke(id)
  })

  it("refuses a large body at the customer's receiver before it has ended", async () => {
    const body = new ReadableStream({ start: (controller) => controller.enqueue(new Uint8Array(6_000_000)) })
    const headers = { 'x-example-customer': 'acme', 'content-type': 'application/json' }
    const leaving = new AbortController()
    const init = { method: 'POST', headers, body, duplex: 'half', signal: leaving.signal }
    expect((await fetch(`${server.url}/receiver`, init)).status).toBe(413)
    leaving.abort()
  })

  it.skipIf(!hasBrowser)(
    'places an order, fails a step, retries it and opens the portal, in a browser',
    async () => {
      const browser = await startBrowser()
      onTestFinished(() => closePages().then(() => browser.close()))
      const page = await openPage(await openProfile(browser))
      const runs = (state: string) =>
        page.locator('#runs li').filter({ has: page.getByText(state, { exact: true }) })
      await page.goto(server.exampleLink!)
      await page.getByText('defineApp({').waitFor()
      await button(page, 'Place an order').click()
      await button(page, 'Place one that rolls back').click()
      await expect.poll(() => server.output().match(/rolled back/g)).toHaveLength(2)
      await button(page, 'Place one whose last step fails').click()
      await runs('failed').getByText('The mail service is down').waitFor()
      await expectReadable(page, { always: true })
      await button(page, 'Retry').click()
      await runs('succeeded').nth(2).waitFor()
      // the retry has kept the steps that were done
      expect(server.output().match(/"receipt" has sent/g)).toHaveLength(3)
      expect(await query('select id::integer from millrace.job_runs order by 1')).toEqual([
        { id: 1 },
        { id: 2 },
        { id: 3 },
      ])
      await button(page, 'Open Acme’s portal').click()
      await page.getByRole('link', { name: /receiver/ }).waitFor()
      await page.goto(`${server.url}/example`)
      await page.getByRole('link', { name: 'Run 1', exact: true }).click()
      await page.getByText('receipt').first().waitFor()
      await page.goto(`${server.url}/queues`)
      await page.getByText('No queues yet').waitFor()
      expectClean(page)
    },
  )

  it.skipIf(!hasBrowser)(
    'shows events that wait for an endpoint, their requests, the stored offset and a replay',
    async () => {
      const browser = await startBrowser()
      onTestFinished(() => closePages().then(() => browser.close()))
      const page = await openPage(await openProfile(browser))
      const shown = (selector: string) =>
        expect.poll(() => page.locator(selector).allTextContents(), { timeout: 60_000 })
      const states = '#events td:nth-child(3)'
      const earlier = ['delivered', 'delivered', 'delivered']
      await page.goto(server.exampleLink!)
      await shown(states).toEqual(earlier)

      await button(page, 'Take the endpoint down').click()
      await shown('#endpoint').toEqual(['down'])
      await button(page, 'Place an order').click()
      await button(page, 'Place an order').click()
      await shown(states).toEqual(['waiting', 'retrying', ...earlier])
      await shown('#unread').toEqual(['2'])
      await page.getByText('Acme was down, and answered 503').waitFor()
      await expectReadable(page)

      await button(page, 'Bring the endpoint back').click()
      await shown(states).toEqual(['delivered', 'delivered', ...earlier])
      const events = await query(
        `select "offset"::text, data::json->>'id' as id from millrace.events e where type = 'order.placed' order by e."offset"`,
      )
      await shown('#events button').toEqual(events.map(({ offset }) => offset).toReversed())
      await shown('#offset').toEqual([events.at(-1).offset])
      await button(page, events[0].offset).click()
      await shown('#request').toEqual([expect.stringMatching(`webhook-signature: v1,[^]*"${events[0].id}"`)])

      await button(page, 'Replay all events').click()
      await shown('#events tr:first-child td:last-child').toEqual(['2×'])
      await expect
        .poll(() =>
          server
            .output()
            .split('Replay:')[1]
            ?.match(/o_\w+(?=: Acme has got)/g),
        )
        .toEqual(events.map(({ id }) => id))
      expectClean(page)
    },
  )

  it.runIf(isInstalled('curl'))('prints a curl command that works as it is', async () => {
    const [command] = /^ {2}curl [^]*?\n\n/m.exec(server.output())!
    const { offset } = JSON.parse(await runInShell(command, folder))
    await server.said(`✓ example-events #${offset} `)
    expect(server.output()).toContain(`o_curl: ${verified}`)
  })

  it("refuses an unsigned request at the customer's receiver", async () => {
    const init = { method: 'POST', headers: { 'x-example-customer': 'acme' }, body: '{}' }
    expect((await fetch(`${server.url}/receiver`, init)).status).toBe(401)
  })

  it("doesn't take the example's own data for a user's", async () => {
    const db = createNodePostgresDb({ url: server.databaseUrl })
    onTestFinished(() => db.close())
    expect(await readContents(db)).toEqual({ hasExample: true, hasOtherData: false })
  })

  it("prints no escape codes of an order's id", async () => {
    const event = { type: 'order.placed', tenant: 'acme', data: { id: 'a\u001b[2Jb', total: 1 } }
    await createClient({ url: server.url, key: server.key }).stream('example-events').publish(event)
    await server.said('a [2Jb: Acme has got the webhook')
    expect(server.output()).not.toContain('\u001b[2J')
  })

  it("prints every delivery of a user's own webhook", async () => {
    const client = createClient({ url: server.url, key: server.key })
    await client.webhooks.create({
      stream: 'orders',
      url: `${server.url.replace('localhost', '127.0.0.1')}/receiver`,
      allTenants: true,
    })
    for (let round = 0; round < 3; round++) {
      const { offset } = await client.stream('orders').publish({ type: 'order.created', data: {} })
      await expect.poll(server.output).toContain(`✓ orders #${offset} `)
    }
  })

  it('adds no order by itself once the database has other data, and follows the new port', async () => {
    const before = await query('select id from public.example_orders')
    await restart()
    await expect
      .poll(() => query('select url from millrace.webhooks where tenant is not null'))
      .toEqual([{ url: `${server.url.replace('localhost', '127.0.0.1')}/receiver` }])
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${server.key}` }
    await fetch(`${server.url}/example/orders`, { method: 'POST', headers })
    await Promise.all([' has done all its steps', verified].map((line) => server.said(line)))
    expect(await query('select id from public.example_orders')).toHaveLength(before.length + 1)
  })

  it('stays out of an empty database at DATABASE_URL', async () => {
    const database = await createMigratedDatabase()
    onTestFinished(() => server.stop().then(() => database.drop()))
    await restart({ DATABASE_URL: database.url })
    expect(server.exampleLink).toBeUndefined()
    expect(await queryAt(database.url, `select from pg_tables where schemaname = 'public'`)).toEqual([])
  })
})
