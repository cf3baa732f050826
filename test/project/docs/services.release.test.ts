// Runs each sample that keeps running in two processes, as it is printed. Its server restarts in the middle of one item, and
// one process is killed in the middle of another. Only those two items may be repeated.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { bundle } from '../../support/compiled.ts'
import { extent } from '../../support/extent.ts'
import { startMillraceProcess, type MillraceProcess } from '../../support/millrace-process.ts'
import { createTcpProxy, type TcpProxy } from '../../support/tcp-proxy.ts'
import { root } from './support/code-blocks.ts'
import { services } from './support/looping-samples.ts'
import { recipeOf } from './support/run-recipe.ts'

interface World {
  api: ApiServer
  /** Between the samples and Postgres. */
  proxy: TcpProxy
  store: ReturnType<typeof createMillrace>
  sql(text: string, values?: unknown[]): Promise<Record<string, unknown>[]>
  gates: string
}

interface Scene {
  /** Adds the reader's own code to the sample. */
  complete?(code: string): string
  setup?: string
  /** Gives the sample one item to work on. */
  feed(world: World, item: number): Promise<unknown>
  /** Its server is Millrace's, and not Postgres. */
  overHttp?: true
  /** The page says that every process gets every item. */
  inEveryProcess?: true
  /** Its lock ends with its session, so the other process may begin the same item before the restart reaches it too. */
  handsOverAtOnce?: true
  /** What it prints when its server is gone. */
  complaint?: string
  check?(world: World, items: number[]): Promise<void>
}

const after = (hidden: string) => (code: string) => `${hidden}\n${code}`
const withApp = `import { app } from './millrace.ts'`
const welcome = `app.job('welcome', {}, ({ data }) => console.log(data))`
const ownApp = `import { defineApp } from 'millrace/app'
  export const app = defineApp()
  export const welcome = ${welcome}
  export const digest = app.job('digest', {}, () => {})
  export const transcode = app.job('transcode', {}, () => {})`

const sendTo =
  (queue: string): Scene['feed'] =>
  ({ store }, to) =>
    store.queue(queue).send({ data: { to } })
const publish: Scene['feed'] = ({ store }, total) =>
  store.stream('orders').publish({ type: 'order.placed', data: { total } })
const placeOrder: Scene['feed'] = ({ store }, order) => {
  const command = { $name: '@shop/place-order', $version: 1, order }
  return store.queue('orders').send({ data: command })
}

const scenes: Record<keyof typeof services, Scene> = {
  queueWorker: { complete: after('const sendEmail = (to) => console.log(to)'), feed: sendTo('emails') },
  httpWorker: { feed: sendTo('emails'), overHttp: true, complaint: 'SERVER_UNREACHABLE' },
  consumer: {
    setup: 'create table public.billed (place serial, total int)',
    complete: after(`${withApp}; import { sql } from 'drizzle-orm'
      const orders = app.stream('orders')
      async function handle({ data }, tx) {
        await tx.execute(sql\`insert into public.billed (total) values (\${data.total})\`)
        console.log(data)
      }`),
    feed: (world, item) =>
      publish(world, item).then(() => world.store.stream('orders').publish({ type: 'other', data: item })),
    handsOverAtOnce: true,
    complaint: 'DATABASE_UNAVAILABLE',
    async check({ sql, store }, items) {
      await expect
        .poll(async () => (await store.stream('orders').info())!.consumers)
        .toMatchObject([{ unread: 0 }])
      const billed = await sql('select total from public.billed order by place')
      expect(billed.map(({ total }) => total)).toEqual(items)
    },
  },
  follower: { feed: publish, overHttp: true, inEveryProcess: true },
  firstWorker: { feed: sendTo('welcome') },
  nodeWorker: { feed: sendTo('welcome') },
  poolWorker: { feed: sendTo('welcome') },
  bus: { feed: placeOrder },
  exactlyOnceBus: {
    setup: 'create table public.orders (number int); create table public.carts (number int primary key)',
    feed: placeOrder,
    async check({ sql }, items) {
      const orders = await sql('select number from public.orders order by 1')
      expect(orders.map(({ number }) => number)).toEqual([17, ...items])
    },
  },
}

let folder: string
let script: string
beforeAll(() => {
  // inside the repository, where it finds the packages that it imports
  folder = mkdtempSync(join(root, '.docs-'))
  const write = (name: string, code: string): void => writeFileSync(join(folder, name), code)
  write('millrace.ts', ownApp)
  write('messages.ts', recipeOf('advanced/node-ts-bus.md', '// messages.ts'))
  const cases = Object.entries(services).map(([name, [page, text]]) => {
    const code = recipeOf(page, text)
    const whole = scenes[name as keyof typeof services].complete?.(code) ?? code
    const started = `process.stdout.write('started\\n');`
    write(`${name}.ts`, /^(?:while|for await) /m.test(code) ? started + whole : `${whole};${started}`)
    return `if (process.env.SAMPLE === '${name}') await import('./${name}.ts')`
  })
  write('main.ts', [`import '../test/project/docs/support/sample-effects.ts'`, ...cases].join('\n'))
  script = bundle(join(folder, 'main.ts'), join(folder, 'built'))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

async function openWorld(): Promise<World> {
  const api = await startApiServer()
  const { hostname, port } = new URL(api.databaseUrl)
  const proxy = await createTcpProxy({ host: hostname, port: Number(port) })
  const client = new pg.Client(api.databaseUrl)
  await client.connect()
  onTestFinished(async () => {
    await Promise.all([proxy.close(), client.end()])
    await api.close()
  })
  return {
    ...{ api, proxy, store: createMillrace({ db: api.db }), gates: mkdtempSync(join(folder, 'gates-')) },
    sql: async (text, values) => (await client.query(text, values)).rows,
  }
}

function startSample(name: string, { api, proxy, gates }: World): MillraceProcess {
  const url = new URL(proxy.through(api.databaseUrl))
  url.searchParams.set('application_name', 'sample')
  const env = {
    ...{ SAMPLE: name, SAMPLE_GATES: gates, DATABASE_URL: url.href, PORT: '0' },
    ...{ MILLRACE_URL: api.url, MILLRACE_KEY: api.rootKey },
  }
  const child = startMillraceProcess({ script, args: ['mail'], env })
  onTestFinished(() => child.kill())
  return child
}

/** Takes the server away, with the goodbye that it gives its clients, and returns what brings it back. */
async function stopServer({ api, proxy, sql }: World, scene: Scene): Promise<() => unknown> {
  if (scene.overHttp) return api.stopHttp().then(() => api.startHttp)
  const ended = await sql(`select pg_terminate_backend(pid, 60000) from pg_stat_activity
    where datname = current_database() and application_name like 'sample%'`)
  expect(ended).not.toEqual([])
  proxy.refuse()
  return proxy.heal
}

/** Returns what ends the leases and locks that are held now, as time would. */
async function noteLeases({ sql }: World): Promise<() => Promise<unknown>> {
  const [held] = await sql(`select array(select lease_token from millrace.messages where state = 'leased'
    union select token from millrace.locks) as tokens`)
  return () =>
    sql(
      `with messages as (update millrace.messages set due_at = now() where lease_token = any ($1))
        update millrace.locks set until = now() where token = any ($1)`,
      [held!.tokens],
    )
}

/** Each makes a part of the calls of `nodeWorker` or `exactlyOnceBus`, so the short form leaves them out. */
const covered = extent(['firstWorker', 'bus'], [])

it.each(Object.entries(scenes).filter(([name]) => !covered.includes(name)))(
  '%s works in two processes, through a restart of its server and a kill',
  async (name, scene) => {
    const world = await openWorld()
    if (scene.setup !== undefined) await world.sql(scene.setup)
    const pair = [startSample(name, world), startSample(name, world)]
    const output = (): string => pair.map((one) => one.output()).join('\n')
    onTestFailed(() => void process.stderr.write(output()))
    const said = (text: string): number => output().split(text).length - 1
    let ended = 0
    for (const { exited } of pair) void exited.then(() => ended++)
    let killed = 0
    const until = async (isMet: () => boolean | Promise<boolean>): Promise<void> => {
      await expect.poll(async () => ended > killed || (await isMet())).toBe(true)
      expect(ended).toBeLessThanOrEqual(killed)
    }

    /** How often each item may have its effect. */
    const allowed = new Map<number, number[]>()
    const copies = (): number => (scene.inEveryProcess ? 2 - killed : 1)
    const effects = (item: number): number => said(`effect ${item}\n`)
    const add = (...counts: number[]): number => {
      const item = 700_001 + allowed.size
      allowed.set(item, counts)
      return item
    }
    async function workOnSome(): Promise<void> {
      for (let n = 0; n < 8; n++) await scene.feed(world, add(copies()))
      await until(() => [...allowed].every(([item, [least]]) => effects(item) >= least!))
      await until(
        async () => (await world.sql(`select from millrace.messages where state <> 'done'`)).length === 0,
      )
    }
    async function freezeIn(item: number): Promise<MillraceProcess> {
      writeFileSync(join(world.gates, String(item)), '')
      await scene.feed(world, item)
      await until(() => said(`frozen at ${item}`) > 0)
      return pair.find((one) => one.output().includes(`frozen at ${item}`))!
    }

    await until(() => said('started\n') === 2)
    // a reader that begins late would skip what the other has read
    if (scene.inEveryProcess)
      await until(() =>
        scene.feed(world, 700_000).then(() => pair.every((one) => one.output().includes('effect'))),
      )
    await workOnSome()

    const inOutage = add(copies(), 2, ...(scene.handsOverAtOnce ? [3] : []))
    const interrupted = await freezeIn(inOutage)
    const expireCutOff = await noteLeases(world)
    const startServer = await stopServer(world, scene)
    const refused = world.proxy.accepted() + 3
    rmSync(join(world.gates, `taken-${inOutage}`))
    if (scene.complaint !== undefined) await until(() => interrupted.output().includes(scene.complaint!))
    else if (!scene.overHttp) await until(() => world.proxy.accepted() >= refused)
    await startServer()
    await expireCutOff()
    await workOnSome()

    const victim = await freezeIn(add(2))
    killed++
    await victim.kill()
    await (
      await noteLeases(world)
    )()
    await workOnSome()

    const wrong = [...allowed].filter(([item, counts]) => !counts.includes(effects(item)))
    expect(wrong.map(([item]) => `${item}: ${effects(item)} times`)).toEqual([])
    await scene.check?.(world, [...allowed.keys()])
  },
)
