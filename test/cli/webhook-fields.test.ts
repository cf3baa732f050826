import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  webhookBeginning,
  webhookChoices,
  webhookSettings,
  type Webhook,
  type WebhookChoices,
  type WebhookSettings,
} from '../../src/base/api/webhook.ts'
import { createClient } from '../../src/client/client.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { readWebhooks } from '../../src/webhooks/engine/claim/claim.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { sourceOf } from '../support/source-of.ts'
import { envOf, run } from './support/run.ts'

/** For each field the options that set it, and what the API then shows. */
const samples: { [Name in keyof (WebhookChoices & WebhookSettings)]: [string[], Webhook[Name]] } = {
  stream: [[], 'sampled'],
  url: [[], 'https://example.com/sampled'],
  tenant: [['--tenant', 'acme'], 'acme'],
  // not beside a tenant
  allTenants: [[], false],
  ordering: [['--ordering', 'none'], 'none'],
  format: [['--format', 'raw'], 'raw'],
  signature: [['--signature', 'v1a'], 'v1a'],
  types: [
    ['--types', 'a,b*'],
    ['a', 'b*'],
  ],
  filter: [['--filter', '{"data":{"a":[1]}}'], { data: { a: [1] } }],
  maxAttempts: [['--max-attempts', '3'], 3],
  scheduleMs: [
    ['--schedule-ms', '0,50'],
    [0, 50],
  ],
  jitterPercent: [['--jitter-percent', '7'], 7],
  giveUpOn: [
    ['--give-up-on', '501,4xx'],
    [501, '4xx'],
  ],
  disableAfterMs: [['--disable-after-ms', 'none'], null],
  timeoutMs: [['--timeout-ms', '2000'], 2000],
  rateLimit: [['--rate-limit', '5'], 5],
  headers: [['--header', 'x-a=b=c', '--header', 'x-b=d'], { 'x-a': 'b=c', 'x-b': 'd' }],
  eventHeaders: [['--event-headers'], true],
  headerPrefix: [['--header-prefix', 'x-acme'], 'x-acme'],
  logAnswers: [['--log-answers'], true],
  description: [['--description', 'Orders of Acme'], 'Orders of Acme'],
  metadata: [['--metadata', 'team=billing'], { team: 'billing' }],
}
const shown = Object.fromEntries(Object.entries(samples).map(([name, [, value]]) => [name, value]))

const fields = Object.keys({ ...webhookChoices, ...webhookSettings })
/** Only `doctor` or a format of the app reads the others. */
const ofEngine = fields.filter((name) => !['allTenants', 'description', 'metadata'].includes(name))
const notInForm = ['scheduleMs', 'jitterPercent', 'timeoutMs', 'eventHeaders', 'metadata']

let server: ApiServer
beforeAll(async () => {
  server = await startApiServer()
})
afterAll(() => server.close())

describe('the fields of a webhook', () => {
  it('each have a sample in this file', () => {
    expect(fields.filter((name) => !(name in samples))).toEqual([])
  })

  it('go in by the command line and come out by the client', async () => {
    const client = createClient({ url: server.url, key: server.rootKey })
    const options = Object.values(samples).flatMap(([given]) => given)
    const created = await run(['webhooks', 'create', 'sampled', samples.url[1], ...options, '--json'], {
      env: envOf(server),
    })
    expect(created.err).toBe('')
    const { id } = JSON.parse(created.out) as Webhook
    expect(await client.webhooks.get(id)).toMatchObject(shown)
  })

  it.each(['a;b', 'a|b', '["a","b"]', '{a,b}'])('refuse the list %s', async (types) => {
    const args = ['webhooks', 'create', 'unclear', samples.url[1], '--types', types]
    const { code, err } = await run(args, { env: envOf(server) })
    expect([code, err]).toEqual([2, expect.stringContaining('--types takes a list such as a,b')])
  })

  it.each(['Order Placed', 'List[Order],b'])('keep the list %s, with a warning', async (types) => {
    const args = ['webhooks', 'create', 'unclear', samples.url[1], '--types', types, '--json']
    const { code, out, err } = await run(args, { env: envOf(server) })
    expect([code, JSON.parse(out).types.toSorted()]).toEqual([0, types.split(',').toSorted()])
    expect(err).toContain(`warning --types takes \`${types.split(',')[0]}\` as one name`)
  })

  it('can be changed and reset by the command line', async () => {
    const client = createClient({ url: server.url, key: server.rootKey })
    const created = await client.webhooks.create({ stream: 'changed', url: samples.url[1] })
    const { id, secret: _, ...before } = created
    const settings = Object.keys(webhookSettings) as (keyof WebhookSettings)[]
    const options = settings.flatMap((name) => samples[name][0])
    const update = (...args: string[]) => run(['webhooks', 'update', id, ...args], { env: envOf(server) })
    expect(await update(...options, '--url', 'https://example.com/moved')).toMatchObject({ code: 0, err: '' })
    const changed = Object.fromEntries(settings.map((name) => [name, samples[name][1]]))
    const url = 'https://example.com/moved'
    expect(await client.webhooks.get(id)).toEqual({ ...before, id, ...changed, url })
    const names = settings
      .filter((name) => name !== 'url')
      .map((name) => name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`))
    expect(await update('--reset', names.join(','))).toMatchObject({ code: 0, err: '' })
    expect(await client.webhooks.get(id)).toEqual({ ...before, id, url })
    expect(await update('--reset', 'url')).toMatchObject({ code: 2 })
  })

  it('include credentials, which are not printed, even if they are mistyped', async () => {
    const webhooks = (...args: string[]) => run(['webhooks', ...args, '--json'], { env: envOf(server) })
    const auth = '{"type":"basic","username":"§","password":"§"}'
    const { out } = await webhooks(
      'create',
      'a',
      samples.url[1],
      '--auth',
      auth,
      '--secret-header',
      'x-key=k',
    )
    const created = JSON.parse(out) as Webhook
    expect(created).toMatchObject({ auth: { type: 'basic' }, secretHeaderNames: ['x-key'] })
    for (const option of ['--auth', '--secret-header']) {
      const { code, err } = await webhooks('update', created.id, option, auth.slice(1))
      expect([code, out + err]).toEqual([2, expect.not.stringContaining('§')])
    }
    const reset = await webhooks('update', created.id, '--reset', 'auth,secret-headers')
    expect(JSON.parse(reset.out)).toMatchObject({ auth: null, secretHeaderNames: [] })
  })

  it('reach the engine', async () => {
    const client = createClient({ url: server.url, key: server.rootKey })
    const { id } = await client.webhooks.create({ ...shown, stream: 'sampled', url: samples.url[1] })
    const describeBoth = () =>
      runQuery<{ json: string; few: string }>(
        server.db,
        sql`select millrace.describe_webhooks(array[${id}::text], null, null) as json,
        millrace.describe_few_webhooks(array[${id}::text], null, null) as few`,
      )
    const [row] = await describeBoth()
    const described = JSON.parse(row!.json) as object
    expect(
      ofEngine.filter((name) => !(name in described)),
      'missing in drizzle/functions/webhooks/describe_webhooks.sql, or in its migration',
    ).toEqual([])
    expect(readWebhooks(row!.json)[0], 'readWebhooks in src/webhooks/engine/claim/claim.ts').toMatchObject(
      Object.fromEntries(ofEngine.map((name) => [name, shown[name]])),
    )
    expect(row!.few).toBeNull()
    await client.webhooks.update(id, { logAnswers: false })
    const [usual] = await describeBoth()
    expect(readWebhooks(usual!.few), 'describe_few_webhooks.sql').toStrictEqual(readWebhooks(usual!.json))
  })

  it('are used in src/webhooks/engine, beyond the claim', () => {
    const engine = sourceOf('src/webhooks/engine', 'claim.ts')
    expect(ofEngine.filter((name) => !new RegExp(`\\b${name}\\b`).test(engine))).toEqual([])
  })

  it('are sent by the form in console/src/pages/webhooks/webhook-fields.tsx, or listed in notInForm', () => {
    const [, form] = sourceOf('console/src/pages/webhooks/webhook-fields.tsx').split('function changeOf')
    expect(Object.keys(webhookSettings).filter((name) => !form!.includes(` ${name}: `))).toEqual(notInForm)
  })

  it('are all in docs/reference/endpoints-webhooks.md', () => {
    const docs = sourceOf('docs/reference/endpoints-webhooks.md')
      .split('### ')
      .find((section) => section.startsWith('POST /v1/webhooks\n'))
    for (const name of Object.keys({ ...webhookChoices, ...webhookSettings, ...webhookBeginning }))
      expect(docs).toMatch(new RegExp(`^\\| .*\`${name}\`.* \\|`, 'm'))
  })
})
