// P131 and P132: what a publish costs the shipped Worker, beside a real forwarder that listens.
//
// The Worker runs in unchanged Miniflare, in one isolate and without Durable Objects, and reaches Postgres through `millrace/gateway`.
// Events have 2 KB. Each sample has a new workerd, and counts the CPU time of that whole process, with the ring after the response.
// A request to an empty Worker comes first, so that Miniflare's own code is warm. "With the start" also counts all that came before.
// "bare" is ../bare-worker.ts, which rings nobody. `--before` measures that checkout, too.
// If a busy machine doesn't reach 30 events a second, fewer of them share a ring. So a run also prints the rate.
import { once } from 'node:events'
import { createServer, request as send, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { createNeonGateway } from '../../src/postgres/gateway/neon-gateway.ts'
import { startWorkerd } from '../../test/runtime/workerd/support/workerd.ts'
import type { Contestant, OpenPart, Part, Sample } from '../harness/case.ts'
import { openInstallation } from '../harness/installation.ts'
import type { Lab } from '../harness/lab.ts'
import { prepareCheckouts } from '../harness/service.ts'
import { workerdCpuMs } from '../harness/workerd-cpu.ts'

/** A Worker with its database and forwarder. */
interface Site {
  name: string
  entry: string
  bindings: Record<string, string>
  /** Passes the rings on to the forwarder. */
  proxy: Server
  close(): Promise<void>
}
type Measure = (publish: () => Promise<void>, site: Site) => Promise<Sample>

const [rootKey, secret] = [crypto.randomUUID(), crypto.randomUUID()]
const body = JSON.stringify({ type: 'bench.event', data: 'x'.repeat(2048) })
/** Long enough for the work after a response. */
const settleMs = 600

async function openSite(lab: Lab, name: string, checkout: string): Promise<Site> {
  const { url, pool, start, close } = await openInstallation(lab, checkout)
  await pool.query('create table bare_events (id bigserial primary key, stream text, type text, data json)')
  const { port } = await start('forward', { MILLRACE_DOORBELL_SECRET: secret })
  const gateway = await createNeonGateway({ connectionString: url, log: silentLog })
  const proxy = createServer((request, response) => {
    const target = {
      host: '127.0.0.1',
      port,
      path: request.url,
      method: 'POST',
      headers: request.headers,
      agent: false,
    }
    request.pipe(send(target, (answer) => answer.pipe(response.writeHead(answer.statusCode!))))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return {
    name,
    entry: `${checkout}/workers/edge.ts`,
    proxy,
    bindings: {
      DATABASE_URL: url,
      MILLRACE_ROOT_KEY: rootKey,
      MILLRACE_NEON_GATEWAY: `127.0.0.1:${gateway.port}`,
      MILLRACE_DOORBELL_URL: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
      MILLRACE_DOORBELL_SECRET: secret,
    },
    async close() {
      proxy.close()
      await gateway.close()
      await close()
    },
  }
}

async function inNewIsolate(site: Site, measure: Measure): Promise<Sample> {
  const { entry, bindings } = site
  const empty = { script: 'export default { fetch: () => new Response() }', routes: ['*/empty'] }
  const workerd = await startWorkerd(
    { entry, name: 'edge', bindings },
    { entry, name: 'empty', options: empty },
  )
  async function post(path: string): Promise<void> {
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
    const response = await workerd.fetch(new Request(`http://edge${path}`, { method: 'POST', headers, body }))
    const answer = await response.text()
    if (!response.ok) throw new Error(`${path} answered ${response.status}: ${answer}`)
  }
  return post('/empty')
    .then(() => measure(() => post('/v1/streams/orders/events'), site))
    .finally(workerd.close)
}

const firstPublish: Measure = async (publish) => {
  await delay(settleMs)
  const startMs = await workerdCpuMs()
  await publish()
  await delay(settleMs)
  const all = await workerdCpuMs()
  return { cpu: all - startMs, all }
}

async function steadily(publish: () => Promise<void>, { proxy }: Site, events: number): Promise<Sample> {
  await publish()
  await delay(settleMs)
  let rings = 0
  const count = (): void => void rings++
  proxy.on('request', count)
  const startMs = await workerdCpuMs()
  const began = performance.now()
  await Promise.all(Array.from({ length: events }, (_, n) => delay((n * 1000) / 30).then(publish)))
  const rate = (events * 1000) / (performance.now() - began)
  await delay(settleMs)
  proxy.off('request', count)
  return { rings: rings / events, cpu: ((await workerdCpuMs()) - startMs) / events, rate }
}

function contestants(sites: Site[], measure: Measure): Contestant[] {
  return sites.map((site) => ({ name: site.name, measure: () => inNewIsolate(site, measure) }))
}

export const workerCosts: Part = {
  name: 'worker-costs',
  keepsEarlierBuild: true,
  async open(lab, options): Promise<OpenPart> {
    const sites = await Promise.all((await prepareCheckouts(options)).map((one) => openSite(lab, ...one)))
    const bare = { ...sites[0]!, name: 'bare', entry: 'bench/bare-worker.ts' }
    return {
      cases: [
        {
          id: 'worker-first',
          title: "an isolate's first publish",
          units: { cpu: 'CPU ms', all: 'CPU ms with the start' },
          contestants: contestants([...sites, bare], firstPublish),
        },
        {
          id: 'worker-rings',
          title: '30 publishes a second',
          units: { rings: 'rings/event', cpu: 'CPU ms/event', rate: 'events/s' },
          contestants: contestants(sites, (publish, site) =>
            steadily(publish, site, options.quick ? 15 : 120),
          ),
        },
      ],
      close: async () => void (await Promise.all(sites.map((site) => site.close()))),
    }
  },
}
