import { describe, expect, it, onTestFinished } from 'vitest'
import { routes } from '../../../src/base/api/routes/routes.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import type { ClaimedMessage } from '../../../src/client/queues.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createRemote } from '../../../src/runtime/host/remote.ts'
import { mcpRoutes } from '../../../src/server/mcp/mcp-routes.ts'
import { createApiApp } from '../../../src/runtime/node/api-app.ts'
import { createForwarderApp } from '../../../src/runtime/node/forwarder-app.ts'
import { processOf, processResources } from '../../../src/runtime/node/process.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { secret } from '../mcp/support/rpc.ts'
import { freshName } from './suite/target.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'
import { sealer, withKey } from '../../support/encryption.ts'

type Fetch = (request: Request) => Promise<Response> | Response

/** A way to run Millrace. */
interface Host {
  fetch: Fetch
  /** Runs what the platform would run after a response. */
  afterResponse?(): Promise<void>
}

const origin = 'http://millrace.test'
const hourMs = 3_600_000
const ports = createSystemPorts()
const env = {
  MILLRACE_ROOT_KEY: rootKey,
  ...withKey,
  MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  MILLRACE_MCP_TOOLS: 'send',
}

function edgeHost(world: World, hasQueue: boolean): Host {
  const edge = createEdge(ports, { openDb: () => world.db, mcpRoutes })
  const left: Promise<unknown>[] = []
  const wakes: unknown[] = []
  const send = async (wake: unknown, { delaySeconds = 0 } = {}) => delaySeconds === 0 && wakes.push(wake)
  const own = { ...env, DATABASE_URL: world.url, ...(hasQueue && { MILLRACE_QUEUE: { send } }) }
  return {
    fetch: (request) => edge.fetch(request, own, { waitUntil: (promise) => void left.push(promise) }),
    async afterResponse() {
      await Promise.all(left.splice(0))
      while (wakes.length > 0) await edge.drainWakes(own, wakes.splice(0), 60_000)
    },
  }
}

/** `serve` with a forwarder that sleeps, in the same process or behind its doorbell. */
async function nodeHost(world: World, isApart: boolean): Promise<Host> {
  const settings = readSettings({
    ...env,
    MILLRACE_SLEEP: '1',
    MILLRACE_DOORBELL_URL: 'https://forwarder.test',
    MILLRACE_DOORBELL_SECRET: 'a-secret-of-both-ends-0123456789',
  })
  const resources = processResources({ db: world.db, settings, ports, sealer })
  const delivery = world.start({ settings: { ...settings, sleep: { ...settings.sleep!, afterMs: 100 } } })
  const running = processOf(resources, delivery, async () => {})
  const forwarder = createForwarderApp(resources, running)
  const fetch: typeof globalThis.fetch = async (url, init) => forwarder.app.fetch(new Request(url, init))
  const api = await createApiApp(
    resources,
    isApart ? createRemote({ settings, ports: { ...ports, fetch } }) : running,
  )
  world.onClose(() => [api, forwarder].forEach((app) => app.close()))
  await running.notifier.waitFor('sleeping')
  return api.app
}

function clientOf(fetch: Fetch): Client {
  return createClient({
    url: origin,
    key: rootKey,
    fetch: async (url, init) => fetch(new Request(url, init)),
  })
}

/** What a case works with. Its stream, queue and tenant all have the same name. */
interface Scene {
  /** Prepares without a wake. */
  quiet: Client
  /** Makes the one request that has to wake. */
  loud: Client
  mcp(method: string, params: object): Promise<unknown>
  name: string
  url: string
}

async function waitingEvent({ quiet, name, url }: Scene, from?: 0): Promise<{ id: string }> {
  await quiet.stream(name).publish({ type: 'made', tenant: name, data: 1 })
  return quiet.webhooks.create({ stream: name, tenant: name, url, from, timeoutMs: 5000 })
}

async function targetQueue({ quiet, name, url }: Scene): Promise<void> {
  await quiet.queue(name).configure({ target: { url, timeoutMs: 5000 }, concurrency: 1 })
}

/** A claimed message, which takes the only place that the next one could have. */
async function heldMessage(scene: Scene): Promise<ClaimedMessage[]> {
  const queue = scene.quiet.queue(scene.name)
  await queue.configure({ concurrency: 1 })
  await queue.sendMany([{ data: 1 }, { data: 2 }])
  const { messages } = await queue.claim({ leaseMs: hourMs })
  await targetQueue(scene)
  return messages
}

const cases: Record<string, (scene: Scene) => Promise<unknown>> = {
  async 'resuming a tenant'(scene) {
    await waitingEvent(scene, 0)
    await scene.quiet.tenants.suspend(scene.name)
    await scene.loud.tenants.resume(scene.name)
  },
  async 'resuming a webhook'(scene) {
    const { id } = await waitingEvent(scene, 0)
    await scene.quiet.webhooks.pause(id)
    await scene.loud.webhooks.resume(id)
  },
  'a seek': async (scene) => scene.loud.webhooks.seek((await waitingEvent(scene)).id, { offset: 0 }),
  async 'a send'(scene) {
    await targetQueue(scene)
    await scene.loud.queue(scene.name).send({ data: 1 })
  },
  'an ack that frees a place': async (scene) => scene.loud.queue(scene.name).ack(await heldMessage(scene)),
  'returning a message': async (scene) => scene.loud.queue(scene.name).giveBack(await heldMessage(scene)),
  'a retry': async (scene) => scene.loud.queue(scene.name).retry(await heldMessage(scene)),
  async 'raising a limit'(scene) {
    await heldMessage(scene)
    await scene.loud.queue(scene.name).configure({ concurrency: 2 })
  },
  async 'running a schedule'(scene) {
    const { quiet, loud, name } = scene
    await targetQueue(scene)
    await quiet.schedules.put(name, {
      target: { kind: 'queue', name },
      everyMs: hourMs,
      data: 1,
      paused: true,
    })
    await loud.schedules.runNow(name)
  },
  async "an agent's message"(scene) {
    await targetQueue(scene)
    await scene.mcp('tools/call', { name: 'send_message', arguments: { queue: scene.name, data: 1 } })
  },
  async "an agent's subscription to past events"({ quiet, mcp, name, url }) {
    await quiet.stream(name).publish({ type: 'made', data: 1 })
    await quiet.stream(name).openToAgents(true)
    await mcp('events/subscribe', {
      name: 'event.published',
      arguments: { stream: name },
      delivery: { url, secret },
      cursor: '0',
    })
  },
}

function sceneOf(world: World, fetch: Fetch): Scene {
  const name = freshName()
  const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
  return {
    name,
    url: `${world.receiver.url}/${name}`,
    quiet: clientOf(wholeApp({ db: world.db, targetPolicy: { allowInsecure: true } }).fetch),
    loud: clientOf(fetch),
    mcp: async (method, params) =>
      fetch(
        new Request(`${origin}/mcp`, {
          method: 'POST',
          headers,
          body: JSON.stringify({ id: 1, method, params }),
        }),
      ),
  }
}

async function expectDelivery({ receiver }: World, { name }: Scene): Promise<void> {
  await receiver.waitFor((all) =>
    all.some(({ path, body }) => path === `/${name}` && !String(body).includes('"verification"')),
  )
}

async function openWorld(): Promise<World> {
  const world = await createWorld()
  onTestFinished(() => world.close())
  // an echo also passes the verification of an agent's endpoint
  world.receiver.answer(({ body }) => ({ body: String(body) }))
  return world
}

/** One case of `all work` and one of `queue targets`: which routes report them doesn't depend on the host. */
const kinds = ['resuming a webhook', 'an ack that frees a place']

describe.each<[string, (world: World) => Host | Promise<Host>, string[]]>([
  ['the edge app with a queue', (world) => edgeHost(world, true), Object.keys(cases)],
  ['the edge app alone', (world) => edgeHost(world, false), kinds],
  ['a sleeping forwarder beside serve', (world) => nodeHost(world, true), [...kinds, 'a send']],
  ['a sleeping serve --deliver', (world) => nodeHost(world, false), kinds],
])('%s', (_, start, names) => {
  it.each(names)('N5: delivers after %s', async (name) => {
    const world = await openWorld()
    const host = await start(world)
    const scene = sceneOf(world, host.fetch)
    await cases[name]!(scene)
    await host.afterResponse?.()
    await expectDelivery(world, scene)
  })
})

it('N5: an ack that frees a place wakes a forwarder that listens, although the database notifies nobody', async () => {
  const world = await openWorld()
  const scene = sceneOf(world, (request) => api.app.fetch(request))
  const held = await heldMessage(scene)
  const resources = processResources({ db: world.db, settings: readSettings(env), ports, sealer })
  const running = processOf(resources, world.start(), async () => {})
  const api = await createApiApp(resources, running)
  // once another target has its message, the forwarder has seen that this queue is full
  const other = sceneOf(world, api.app.fetch)
  await running.notifier.waitFor('listening')
  await cases['a send']!({ ...other, loud: other.quiet })
  await expectDelivery(world, other)
  await scene.loud.queue(scene.name).ack(held)
  await expectDelivery(world, scene)
})

it('every route that changes something wakes, unless it cannot make a delivery due', () => {
  const quiet = Object.entries(routes).filter(
    ([name, { wakes }]) => wakes === 'nothing' && !name.startsWith('GET'),
  )
  expect(quiet.map(([name]) => name).toSorted()).toMatchInlineSnapshot(`
    [
      "DELETE /v1/locks/:name",
      "DELETE /v1/queues/:queue/dead",
      "DELETE /v1/schedules/:name",
      "DELETE /v1/session",
      "DELETE /v1/sources/:name",
      "DELETE /v1/streams/:stream/events",
      "DELETE /v1/streams/:stream/types/:type",
      "DELETE /v1/topics/:topic/queues/:queue",
      "POST /mcp",
      "POST /mcp/:key",
      "POST /receiver",
      "POST /v1/channels/:channel",
      "POST /v1/jobs/:job/runs/:run/token",
      "POST /v1/keys",
      "POST /v1/locks/:name",
      "POST /v1/portal-links",
      "POST /v1/queues/:queue/claim",
      "POST /v1/queues/:queue/extend",
      "POST /v1/schedules/:name/pause",
      "POST /v1/session",
      "POST /v1/tenants/:tenant/revoke-links",
      "POST /v1/tokens",
      "POST /v1/webhooks/:id/challenge",
      "POST /v1/webhooks/:id/sign",
      "POST /v1/webhooks/:id/test",
      "PUT /v1/locks/:name",
      "PUT /v1/sources/:name",
      "PUT /v1/streams/:stream/agents",
      "PUT /v1/streams/:stream/types/:type",
      "PUT /v1/tenants/:tenant",
      "PUT /v1/topics/:topic/queues/:queue",
    ]
  `)
})
