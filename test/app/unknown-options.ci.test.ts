import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { checkedByServer } from '../../scripts/known-options/exceptions.ts'
import { readOptions } from '../../scripts/known-options/read-options.ts'
import { renderOptions } from '../../scripts/known-options/render.ts'
import type { App } from '../../src/app/entries/node-app.ts'
import { testApp } from '../../src/app/testing/test-app.ts'
import type { Fields, KnownArguments, KnownCalls } from '../../src/base/errors/unknown-options.ts'
import { createClient } from '../../src/client/client.ts'
import { createMillrace, type Millrace } from '../../src/millrace.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { createStep } from '../../src/work/steps/step-plans.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { appWith } from './support/apps.ts'

type Call = (...given: unknown[]) => unknown

const known = readOptions()
const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
const entries: Record<string, [string]> = JSON.parse(read('tsconfig.json')).compilerOptions.paths
const odd: never = { odd: 1 } as never

let server: ApiServer
let webhookId: string
beforeAll(async () => {
  server = await startApiServer()
  webhookId = (await clientOf().webhooks.create({ stream: 'quiet', url: server.url, paused: true })).id
})
afterAll(() => server.close())

/** An object for each depth at which `fields` can have an unknown field. */
function mistakes(fields: Fields): object[] {
  const inner = Object.entries(fields).flatMap(([name, own]) =>
    typeof own === 'object' ? mistakes(own).map((one) => ({ [name]: one })) : [],
  )
  return [odd, ...inner]
}

/** @param filler for the other arguments */
async function expectRefusals(
  path: string,
  call: Call,
  takes: KnownArguments,
  filler: unknown,
): Promise<void> {
  for (const [position, fields] of takes.entries())
    for (const mistake of fields === 1 ? [] : mistakes(fields)) {
      const given = [...Array.from({ length: position }, (_, at) => (at === 0 ? filler : undefined)), mistake]
      const outcome = await (async () => call(...given))().then(() => 'accepted', String)
      expect.soft(outcome, `${path} with ${JSON.stringify(mistake)}`).toMatch(/\bodd is not a known field/)
    }
}

/** Tries each call of a handle, also with options in an argument beyond its last. */
async function expectAllRefuse(path: string, handle: object, calls: KnownCalls): Promise<void> {
  for (const [name, own] of Object.entries(calls)) {
    if (name === '()') continue
    const member = (handle as Record<string, Call>)[name]!
    const takes = (Array.isArray(own) ? own : (own as KnownCalls)['()']) as KnownArguments | undefined
    if (takes !== undefined) await expectRefusals(`${path}.${name}`, member, [...takes, {}], 'a')
    if (!Array.isArray(own) && Object.keys(own).some((key) => key !== '()'))
      await expectAllRefuse(`${path}.${name}`, takes ? (member('a') as object) : member, own as KnownCalls)
  }
}

it('known-options.ts has the options of the types (run `npm run docs:code`)', () => {
  expect(read('src/base/errors/known-options.ts')).toBe(renderOptions(known))
})

describe('an unknown option is refused, at any depth', () => {
  it.each(Object.entries(known.functions))('by the functions of %s', async (entry, functions) => {
    const exported = await import(`../../${entries[entry]![0]}`)
    for (const [name, takes] of Object.entries(functions)) {
      const call: Call = (...given) =>
        /^[A-Z]/.test(name) ? new exported[name](...given) : exported[name](...given)
      await expectRefusals(name, call, takes, appWith({}))
    }
  })

  // none of these reaches a database or a server, so a call that did anything first would fail differently
  const handles: Record<string, (app: App) => object | Promise<object>> = {
    app: (app) => app,
    store: (app) => app.store,
    appStream: (app) => app.stream('orders', {}),
    job: (app) => app.job('ship', {}, () => {}),
    consumer: (app) => app.consumer('totals', { on: app.alerts.on() }, () => {}),
    step: () => createStep({ reach: async (_: string, plan: () => unknown) => plan() } as never),
    tested: (app) => testApp(app),
    client: () => createClient({ url: server.url, fetch: () => Promise.reject(new Error('sent')) }),
  }
  it.each(Object.entries(known.handles))('by the calls of %s', async (name, calls) => {
    await expectAllRefuse(name, await handles[name]!(appWith({})), calls)
  })

  it('by the calls of the library', async () => {
    const store = createMillrace({ db: createNodePostgresDb({ url: server.databaseUrl }) })
    await store.close()
    await expectAllRefuse('store', store, known.handles.store!)
  })

  it.each([...checkedByServer, 'client.stream.configure(0)'])('by the server, for %s', async (path) => {
    const [, names, position] = /^client\.(.*)\((\d)\)$/.exec(path)!
    const call = names!
      .split('.')
      .reduce<unknown>(
        (at, name) => Object(typeof at === 'function' ? at('a') : at)[name],
        clientOf(),
      ) as Call
    const body = /send|publish|schedules|start/.test(path) ? { data: 1, odd: 1 } : odd
    const before = Array.from({ length: Number(position) }, () =>
      /queue|job/.test(path) ? 1 : path.includes('webhooks.update') ? webhookId : 'a',
    )
    await expect(call(...before, /Many|topic/.test(path) ? [body] : body)).rejects.toThrow(
      /\bodd is not a known/,
    )
  })

  it("by a subscription's `save`, which can't join a transaction", async () => {
    const subscription = createMillrace({ db: server.db }).stream('quiet').consumer('a').subscribe()
    await expect((subscription.save as Call)({ tx: {} })).rejects.toThrow('tx has no effect here')
    await subscription.close()
  })

  it('in a selection of events', () => {
    const app = appWith({})
    const on: never = { stream: 'orders', type: 'order.placed' } as never
    for (const options of [{ on }, { cancelOn: on }])
      expect(() => app.job('a', options, () => {})).toThrow('did you mean `types`?')
    expect(() => app.consumer('a', { on }, () => {})).toThrow('on.type is not a known field')
  })

  it('by `start` and `close`, which also serve as callbacks', async () => {
    const app = appWith({})
    await expect(app.start({ job: [] } as never)).rejects.toThrow('did you mean `jobs`?')
    await expect(app.close({ grace: 1 } as never)).rejects.toThrow('did you mean `graceMs`?')
    const suite = { id: '1', type: 'suite', name: 'a', mode: 'run', tasks: [] }
    for (const given of ['SIGTERM', new Event('close'), suite]) await app.close(given as never)
  })
})

function clientOf(): ReturnType<typeof createClient> {
  // like a page of the server, which alone may begin a session
  const fromPage: typeof fetch = (url, init) =>
    fetch(url, {
      ...init,
      headers: { ...init?.headers, origin: server.url, 'sec-fetch-site': 'same-origin' },
    })
  return createClient({ url: server.url, key: server.rootKey, fetch: fromPage })
}

describe('the refusal says what to write instead', () => {
  it.each<[string, (store: Millrace) => unknown]>([
    [
      'dryRun has no effect here: pass it in the argument before',
      (s) => s.webhooks.seek('wh_1', { offset: 0 }, { dryRun: true }),
    ],
    [
      'overlapHours is not a known field: did you mean `overlapMs`?',
      (s) => s.webhooks.rotateSecret('wh_1', { overlapHours: 0 }),
    ],
    [
      'stream is not a known field: did you mean `streams`?',
      (s) => s.keys.create({ name: 'a', scopes: ['read'], stream: 'a' }),
    ],
    ['tx has no effect here', (s) => s.queue('a').claim({ tx: {} })],
    ['did you mean `maxAttempts`?', (s) => s.queue('a').send({ data: 1, attempts: 3 })],
    ['leaseMs is not a known field', (s) => s.queue('a').extend([{ id: 1, lease: 'a', leaseMs: 1000 }])],
    [
      'backoff.type is not a known field: use baseMs, factor, maxMs',
      (s) => s.queue('a').send({ data: 1, backoff: { type: 'fixed' } }),
    ],
    ['backoff must be', (s) => s.queue('a').send({ data: 1, backoff: 5000 })],
    ['trim deletes the events of all tenants', (s) => s.stream('a').trim(1, { tenant: 'acme' })],
  ])('%s', async (words, call) => {
    await expect(call(createMillrace({ db: server.db }))).rejects.toThrow(words)
    if (!words.startsWith('backoff')) await expect(call(clientOf() as never)).rejects.toThrow(words)
  })
})

describe('these are no mistakes', () => {
  it('a result that is written back', async () => {
    const [store, client] = [createMillrace({ db: server.db }), clientOf()]
    await store.stream('back').publish({ type: 'a', data: 1 })
    const { events } = await store.stream('back').read()
    await store.stream('back').publishMany(events)
    await client.stream('back').publishMany((await client.stream('back').read()).events as never)
    for (const queue of [store.queue('back'), client.queue('back')]) {
      await queue.send({ data: 1 })
      const { messages } = await queue.claim()
      await store.queue('copy').sendMany(messages)
      await queue.extend(messages)
      await queue.fail(messages.map((message) => ({ ...message, reason: 'no' })))
    }
    await store
      .queue('copy')
      .sendMany([...(await store.queue('back').deadLetters()), ...(await store.queue('copy').peek('ready'))])
    const schedule = await store.schedules.put('back', {
      cron: '@yearly',
      data: 1,
      target: { kind: 'queue', name: 'back' },
    })
    await store.schedules.put('back', { ...schedule, data: 2 } as never)
    await store.stream('back').configure((await store.stream('back').info())!.retention)
    const lock = store.lock('back')
    await lock.release((await lock.tryAcquire({ ttlMs: 1000 }))!)
    expect((await store.stream('back').read()).events).toHaveLength(4)
  })

  it('`ids.map(call)`, and an option that is undefined', async () => {
    for (const own of [createMillrace({ db: server.db }), clientOf()]) {
      const events = [
        { type: 'a', data: 1 },
        { type: 'b', data: 2, odd: undefined },
      ]
      expect(await Promise.all(events.map(own.stream('mapped').publish as Call))).toHaveLength(2)
      await own.tenants.put('acme')
      expect(await Promise.all(['acme', 'acme'].map(own.tenants.get as Call))).toHaveLength(2)
      expect(['a', 'b'].map(own.queue).map(({ name }) => name)).toEqual(['a', 'b'])
    }
  })
})
