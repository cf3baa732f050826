// P81: what a format in the app's code costs a burst for customers on the internet.
//
// It has the endpoints of internet.ts, and a started app 20 ms from its database. Its format parses the data, puts it
// into an envelope and signs that with an HMAC. The standard signature is sent, too. Both contestants are streams of
// one warm process. With `--before`, the app of that checkout sends the format, too, on a database of its own with today's tables.
import { resolve } from 'node:path'
import type { OpenPart, Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import { startSendingProcess, type ForwarderProcess } from '../harness/forwarder-process.ts'
import { addCustomers, publishBacklog, startInternet, type Internet } from '../harness/internet.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { earlierBuild } from '../harness/options.ts'

interface Site {
  base: Base
  app: ForwarderProcess
  close(): Promise<void>
}

async function openSite(lab: Lab, internet: Internet, checkout: string): Promise<Site> {
  const base = await lab.openBase(checkout === '.' ? 'formats' : 'formats-before')
  const url = new URL(base.url)
  const distance = await addDistance(Number(url.port), 20)
  url.port = String(distance.port)
  await addCustomers(base, 'formatted', internet, 'legacy')
  await addCustomers(base, 'plain', internet)
  const env = { ...internet.env, DATABASE_URL: url.href, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
  const app = await startSendingProcess([resolve(checkout, 'bench/formatting-app.ts')], env)
  async function close(): Promise<void> {
    // it would wait for the requests that hang
    await app.stop('SIGKILL')
    distance.close()
    await base.close()
  }
  return { base, app, close }
}

export const formatsPart: Part = {
  name: 'formats',
  async open(lab, { quick, before }): Promise<OpenPart> {
    if (process.platform !== 'linux')
      return { cases: [], notes: ['This part runs on Linux only.'], close: async () => {} }
    const [origins, events] = quick ? [100, 300] : [200, 2_000]
    const internet = await startInternet(origins)
    const own = await openSite(lab, internet, '.')
    const earlier = before === undefined ? [] : [await openSite(lab, internet, before)]
    const sites = [own, ...earlier]

    /** From the first publish until the last event has reached a healthy endpoint. */
    async function measure({ base, app }: Site, stream: string, count: number): Promise<Sample> {
      internet.arrivals.clear()
      const [startMs, cpuMs] = [performance.now(), await app.cpuMs()]
      const healthy = await publishBacklog(base, stream, count, origins)
      await internet.arrived(healthy)
      return {
        rate: healthy / ((performance.now() - startMs) / 1000),
        cpu: ((await app.cpuMs()) - cpuMs) / healthy,
      }
    }

    // so that no contestant pays for the first handshakes, or for compiling
    for (const site of sites)
      for (const stream of ['formatted', 'plain']) await measure(site, stream, events / 2)
    return {
      cases: [
        {
          id: 'formats',
          title: `${events.toLocaleString('en')} events of 2 KB from a started app to ${origins} HTTPS origins, with an envelope and an HMAC of its own`,
          units: { rate: 'healthy deliveries/s', cpu: 'CPU ms/delivery' },
          contestants: [
            { name: 'Millrace', measure: () => measure(own, 'formatted', events) },
            { name: 'standard format', measure: () => measure(own, 'plain', events) },
            ...earlier.map((site) => ({
              name: earlierBuild,
              measure: () => measure(site, 'formatted', events),
            })),
          ],
        },
      ],
      async close() {
        for (const site of sites) await site.close()
        internet.close()
      },
    }
  },
}
