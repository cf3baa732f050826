// P66 and P67: what open pages cost the database, in a started app and in a serverless instance.
//
// The database is 20 ms away, and Postgres counts the statements, in P66 including the publish. In P67, half of the
// pages have an event stream and half use long polls, each with a tenant's token. A quarter of the runs is polled every
// 2 seconds, the rest every 10. The pages call `app.fetch` without sockets, and their hidden tab is imitated. The
// portal and the console aren't part of it: they send nothing once they have paused.
import { setMaxListeners } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import type { App } from '../../src/app/entries/node-app.ts'
import { createClient } from '../../src/client/client.ts'
import { followRun } from '../../src/client/follow-run.ts'
import type { OpenPart, Part, Sample } from '../harness/case.ts'
import { customer } from '../harness/deliveries.ts'
import { withFarApp, type FarApp } from '../harness/far-app.ts'
import { twoKilobytes } from '../harness/internet.ts'

const url = 'http://app.test/millrace'

/** Makes one thing for each page, fifty at a time. */
async function forEach<Made>(count: number, make: (n: number) => Promise<Made>): Promise<Made[]> {
  const made: Made[] = []
  for (let from = 0; from < count; from += 50)
    made.push(
      ...(await Promise.all(Array.from({ length: Math.min(50, count - from) }, (_, n) => make(from + n)))),
    )
  return made
}

/** Opens an event stream, as `followStream` does. */
async function listen(app: App, token: string, onEvent: () => void, signal: AbortSignal): Promise<void> {
  const headers = { accept: 'text/event-stream' }
  const { body } = await app.fetch(
    new Request(`${url}/v1/streams/orders/events?from=now&token=${token}`, { headers }),
  )
  const write = (text: string): void => void (text.includes('"type"') && onEvent())
  body!
    .pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write }), { signal })
    .catch(() => {})
}

async function pollRun(app: App, token: string, everyMs: number, signal: AbortSignal): Promise<void> {
  const headers = { authorization: `Bearer ${token}` }
  for (let ms = Math.random() * everyMs; await delay(ms, true, { signal }).catch(() => false); ms = everyMs) {
    const response = await app.fetch(new Request(`${url}/v1/run`, { headers }))
    // as followRun does, it tries again if the database is busy
    if (!response.ok && response.status !== 503) throw new Error(await response.text())
  }
}

async function oneEvent({ app, base, start }: FarApp, pages: number): Promise<Sample> {
  const orders = app.stream('orders')
  await start()
  const publish = (n: number) =>
    orders.publish({ type: 'bench.event', tenant: customer(n), data: twoKilobytes(n) })
  await publish(0)
  const closed = new AbortController()
  setMaxListeners(0, closed.signal)
  let heard = 0
  await forEach(pages, async (n) =>
    listen(app, (await orders.token({ tenant: customer(n) })).token, () => heard++, closed.signal),
  )
  await delay(1_000)
  await base.countStatements()
  const events = 5
  for (let n = 0; n < events; n++) {
    await publish(n)
    do await delay(500)
    while (heard <= n)
  }
  const statements = (await base.countStatements()) / events
  closed.abort()
  if (heard !== events) throw new Error(`the pages got ${heard} events instead of ${events}`)
  return { statements }
}

async function idlePages({ app, base, start }: FarApp, pages: number, seconds: number): Promise<Sample> {
  const orders = app.stream('orders')
  const job = app.job('import', {}, () => {})
  await start()
  await orders.publish({ type: 'bench.event', data: 0 })
  const tab = Object.assign(new EventTarget(), { hidden: false })
  const { fetch } = globalThis
  const toApp: typeof fetch = (...given) => app.fetch(new Request(...given))
  Object.assign(globalThis, { document: tab, fetch: toApp })
  async function rate(forSeconds: number): Promise<number> {
    await delay(2_000)
    await base.countStatements()
    await delay(forSeconds * 1000)
    return (await base.countStatements()) / forSeconds
  }

  const [closed, hidden] = [new AbortController(), new AbortController()]
  setMaxListeners(0, tab, closed.signal, hidden.signal)
  await forEach(pages, async (n) => {
    const { token } = await orders.token({ tenant: customer(n) })
    if (n % 2 === 0) return listen(app, token, () => {}, hidden.signal)
    const stream = createClient({ url, key: token }).stream('orders')
    // short waits, so that every long poll returns while we count
    const options = { after: await stream.head(), waitSeconds: 5, signal: closed.signal }
    void stream.follow(options).next()
  })
  const streams = await rate(seconds)

  const sent = await job.sendMany(
    Array.from({ length: pages }, () => ({ data: undefined, delayMs: 3_600_000 })),
  )
  const tokens = await forEach(pages, async (n) => (await job.token(sent[n]!.id)).token)
  // the paces to which followRun slows down within a minute, for a run that works and for one that waits
  tokens.forEach((token, n) => void pollRun(app, token, n % 4 === 0 ? 2_000 : 10_000, hidden.signal))
  const both = await rate(seconds)

  tab.hidden = true
  tab.dispatchEvent(new Event('visibilitychange'))
  hidden.abort()
  const stops = tokens.map((token) => followRun({ url, token, onChange() {} }))
  const whileHidden = await rate(seconds / 2)
  closed.abort()
  for (const stop of stops) stop()
  Object.assign(globalThis, { document: undefined, fetch })
  return { streams, both, hidden: whileHidden }
}

export const pagesPart: Part = {
  name: 'pages',
  async open(lab, { quick }): Promise<OpenPart> {
    const pages = quick ? 100 : 1000
    const title = `${pages.toLocaleString('en')} tenants' pages`
    const perSecond = 'statements/s'
    return {
      notes: ['The pages call app.fetch without sockets, and their hidden tab is imitated.'],
      cases: [
        {
          id: 'pages-event',
          title: `one event in a started app with ${title}`,
          units: { statements: 'statements' },
          once: true,
          contestants: [
            { name: 'Millrace', measure: () => withFarApp(lab, 'started', (far) => oneEvent(far, pages)) },
          ],
        },
        {
          id: 'pages-idle',
          title: `${title} of one serverless instance; as many more that follow a run; all hidden`,
          units: { streams: perSecond, both: perSecond, hidden: perSecond },
          once: true,
          contestants: [
            {
              name: 'Millrace',
              measure: () => withFarApp(lab, 'serverless', (far) => idlePages(far, pages, quick ? 2 : 8)),
            },
          ],
        },
      ],
      close: async () => {},
    }
  },
}
