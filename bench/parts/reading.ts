// P143: what reading costs, over HTTP and with the command line.
//
// The figure is the CPU time of `millrace serve`, of Postgres and of the reader. There are 1,000 customers with 20 events each, and the
// first one has 30,000 more. No forwarder runs, so the overview has to find out by itself that nobody is behind. The quiet endpoint's
// 20 events fill its page. In the portal, the busy endpoint has selected one event in three, and the others are hidden.
//
// Server-sent events and pages of 1,000 are read to the stream's end, without parsing. `tail` and the bare SELECT
// (../bare-export.mjs) each start a process, and write to a file. `--before` measures that checkout, too.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Case, Contestant, OpenPart, Part } from '../harness/case.ts'
import { watchPostgres } from '../harness/cpu-time.ts'
import { customer } from '../harness/deliveries.ts'
import type { ForwarderProcess } from '../harness/forwarder-process.ts'
import { openInstallation, type Installation } from '../harness/installation.ts'
import type { Lab } from '../harness/lab.ts'
import { payloadText } from '../harness/load.ts'
import { eventsEach, seedCustomers, webhookOf } from '../harness/seed-customers.ts'
import { seedNote } from '../harness/seed.ts'
import { checkoutsOf } from '../harness/service.ts'

interface Site extends Installation {
  checkout: string
  api: ForwarderProcess
  /** The last offset, which is also the number of events. */
  events: number
}

type Read = (site: Site) => Promise<unknown>

const rootKey = crypto.randomUUID()
const [busy, quiet] = [1, 2]

async function openSite(lab: Lab, checkout: string, customers: number): Promise<Site> {
  const installation = await openInstallation(lab, checkout)
  const { pool } = installation
  await seedCustomers(pool, { customers, layout: 'tenants' }, 'http://127.0.0.1:9')
  const events = customers * (eventsEach + 30)
  await pool.query(`
    insert into millrace.events (stream_id, "offset", type, key, tenant, data, published_at)
      select w.stream_id, nextval('millrace.event_offset'), case when n % 3 = 0 then 'order.placed' else 'order.seen' end, 'k', w.tenant,
          '${payloadText}', now()
        from millrace.webhooks w, generate_series(1, ${customers * 30}) n where w.id = '${webhookOf(busy)}';
    update millrace.webhooks set "offset" = ${events}, types = '{order.placed}' where id = '${webhookOf(busy)}';
    update millrace.webhook_spans set types = '{order.placed}' where webhook_id = '${webhookOf(busy)}'`)
  await pool.query('vacuum analyze')
  const api = await installation.start('serve', { MILLRACE_ROOT_KEY: rootKey })
  return { ...installation, checkout, api, events }
}

async function request({ api }: Site, path: string, headers: object = {}, body?: object): Promise<Response> {
  const response = await fetch(`http://127.0.0.1:${api.port}/v1${path}`, {
    headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json', ...headers },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  if (!response.ok) throw new Error(`${path} answered ${response.status}: ${await response.text()}`)
  return response
}

function deliveries(n: number, isPortal: boolean): Read {
  const keys = new Map<Site, string>()
  async function portalToken(site: Site): Promise<string> {
    const response = await request(site, '/portal-links', {}, { stream: 'orders', tenant: customer(n) })
    return ((await response.json()) as { url: string }).url.split('#token=')[1]!
  }
  return async (site) => {
    if (!keys.has(site)) keys.set(site, isPortal ? await portalToken(site) : rootKey)
    const authorization = `Bearer ${keys.get(site)}`
    const response = await request(site, `/webhooks/${webhookOf(n)}/deliveries`, { authorization })
    const page = (await response.json()) as { deliveries: unknown[] }
    if (page.deliveries.length !== eventsEach) throw new Error('the page is not full')
  }
}

const overview: Read = async (site) => (await request(site, '/overview')).text()

const inPages: Read = async (site) => {
  for (let after = 0; after < site.events;) {
    const text = await (await request(site, `/streams/orders/events?after=${after}&limit=1000`)).text()
    after = Number(/"next":(\d+)/.exec(text.slice(-100))![1])
  }
}

const bySentEvents: Read = async (site) => {
  const response = await request(site, '/streams/orders/events', { accept: 'text/event-stream' })
  let end = ''
  for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
    end = end.slice(-1_000) + text.slice(-1_000)
    if (end.includes(`id: ${site.events}\n`)) return
  }
  throw new Error('the stream has ended early')
}

function toFile(path: string, argsOf: (site: Site) => string[]): Read {
  return async (site) => {
    const file = await open(path, 'w')
    const child = spawn(process.execPath, argsOf(site), {
      env: {
        DATABASE_URL: site.url,
        MILLRACE_URL: `http://127.0.0.1:${site.api.port}`,
        MILLRACE_KEY: rootKey,
      },
      stdio: ['ignore', file.fd, 'inherit'],
    })
    const [code] = await once(child, 'exit')
    const { size } = await file.stat().finally(() => file.close())
    if (code !== 0 || size < site.events * payloadText.length) throw new Error('events are missing')
  }
}

/** The CPU time of this process, and of those of its children that have ended. Linux counts theirs in ticks of 10 ms. */
async function readersCpuMs(): Promise<number> {
  const fields = (await readFile('/proc/self/stat', 'utf8')).split(') ')[1]!.split(' ')
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000 + (Number(fields[13]) + Number(fields[14])) * 10
}

function reader(name: string, site: Site, read: Read, times: number): Contestant {
  const nodeMs = async (): Promise<number> => (await site.api.cpuMs()) + (await readersCpuMs())
  return {
    name,
    async measure() {
      const postgresMs = await watchPostgres(site.pool)
      const startMs = await nodeMs()
      for (let time = 0; time < times; time++) await read(site)
      return { cpu: ((await nodeMs()) - startMs + (await postgresMs())) / times }
    },
  }
}

export const reading: Part = {
  async open(lab, options): Promise<OpenPart> {
    const checkouts = checkoutsOf(options)
    const customers = options.quick ? 100 : 1_000
    const sites = await Promise.all(checkouts.map(([, checkout]) => openSite(lab, checkout, customers)))
    const folder = await mkdtemp(join(tmpdir(), 'millrace-bench-'))
    const file = join(folder, 'orders.jsonl')
    const tail = toFile(file, ({ checkout }) => [
      `${checkout}/dist/src/cli/main.js`,
      'tail',
      'orders',
      '--json',
    ])
    const select = toFile(file, () => [fileURLToPath(new URL('../bare-export.mjs', import.meta.url))])
    const caseOf = (
      id: string,
      title: string,
      times: number,
      read: Read,
      beside: Record<string, Read>,
    ): Case => ({
      id,
      title,
      units: { cpu: 'CPU ms' },
      contestants: [
        ...checkouts.map(([name], index) => reader(name, sites[index]!, read, times)),
        ...Object.entries(beside).map(([name, other]) => reader(name, sites[0]!, other, times)),
      ],
    })
    return {
      notes: [seedNote],
      cases: [
        caseOf('read-deliveries', "a page of a busy endpoint's deliveries", 30, deliveries(busy, false), {
          quiet: deliveries(quiet, false),
        }),
        caseOf('read-portal', 'the same, in the portal', 30, deliveries(busy, true), {
          quiet: deliveries(quiet, true),
        }),
        caseOf('read-sse', 'catching up on 50,000 events by server-sent events', 1, bySentEvents, {
          pages: inPages,
        }),
        caseOf('read-tail', '`tail --json` of 50,000 events', 1, tail, { bare: select }),
        caseOf('read-overview', 'the overview of 1,000 customers', 10, overview, {}),
      ],
      async close() {
        await Promise.all(sites.map((site) => site.close()))
        await rm(folder, { recursive: true })
      },
    }
  },
}
