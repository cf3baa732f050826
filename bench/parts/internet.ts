// P47 to P49: a backlog for customers on the internet. Each has an HTTPS origin of its own, and some are broken.
//
// It needs Linux and OpenSSL 3. Each origin is a loopback address with an ECDSA certificate from the bench's own
// authority, so there are no DNS lookups, and handshakes cost CPU time but no round trips. Both senders are new
// processes, measured from when they are ready until the last event reaches a healthy endpoint. CPU time covers all of
// a sender's threads, but not Postgres.
//
// The bare loop (bare-loop.ts) signs its requests, sends as many at once as a forwarder, and doesn't wait for those
// that hang. It shares one TLS context, never closes a connection, retries nothing and has no heap limit.
//
// With `--before`, the forwarder of that checkout takes part, too, on today's tables.
import { defaultEngineSettings } from '../../src/webhooks/engine/limits/settings.ts'
import type { OpenPart, Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import {
  startForwarderProcess,
  startSendingProcess,
  type ForwarderProcess,
} from '../harness/forwarder-process.ts'
import {
  addCustomers,
  healthyOf,
  publishBacklog,
  startInternet,
  twoKilobytes,
  type Internet,
} from '../harness/internet.ts'
import type { Lab } from '../harness/lab.ts'
import { lastRelease } from '../harness/options.ts'

/** From the moment a new process is ready until the last event has reached a healthy endpoint. */
async function watch(sender: ForwarderProcess, internet: Internet, events: number): Promise<Sample> {
  const [startMs, cpuMs] = [performance.now(), await sender.cpuMs()]
  const healthy = healthyOf(events, internet.urls.length)
  try {
    await internet.arrived(healthy)
    return {
      rate: healthy / ((performance.now() - startMs) / 1000),
      cpu: ((await sender.cpuMs()) - cpuMs) / healthy,
      rss: (await sender.memory()).most,
      handshakes: internet.counts.handshakes / internet.counts.requests,
    }
  } finally {
    // it would wait for the requests that hang
    await sender.stop('SIGKILL')
    internet.reset()
  }
}

async function forward(lab: Lab, internet: Internet, events: number, checkout?: string): Promise<Sample> {
  const base = await lab.openBase('internet')
  const url = new URL(base.url)
  const distance = await addDistance(Number(url.port), 20)
  url.port = String(distance.port)
  try {
    await addCustomers(base, 'orders', internet)
    await publishBacklog(base, 'orders', events, internet.urls.length)
    return await watch(await startForwarderProcess(url.href, internet.env, checkout), internet, events)
  } finally {
    distance.close()
    await base.close()
  }
}

async function sendBare(internet: Internet, events: number): Promise<Sample> {
  const args = ['bench/bare-loop.ts', String(events), twoKilobytes(0), ...internet.urls]
  return watch(await startSendingProcess(args, internet.env), internet, events)
}

export const internetPart: Part = {
  async open(lab, { quick, before }): Promise<OpenPart> {
    if (process.platform !== 'linux')
      return { cases: [], notes: ['This part runs on Linux only.'], close: async () => {} }
    const [origins, events] = quick ? [100, 300] : [2_000, 12_000]
    const internet = await startInternet(origins)
    return {
      cases: [
        {
          id: 'internet',
          title: `${events.toLocaleString('en')} events of 2 KB to ${origins.toLocaleString('en')} HTTPS origins that answer in 200 ms; 5% fail, 1% hang`,
          units: {
            rate: 'healthy deliveries/s',
            cpu: 'CPU ms/delivery',
            rss: 'MB',
            handshakes: 'handshakes/request',
          },
          contestants: [
            {
              name: 'Millrace',
              settings: 'a new forwarder with the options in deploy/, 20 ms from its database',
              measure: () => forward(lab, internet, events),
            },
            {
              name: 'bare',
              settings: `a new process with undici's Agent, one TLS context, connections that stay open and no heap limit; ${defaultEngineSettings.maxSends} signed requests at once, besides those that hang; no database, no retries`,
              measure: () => sendBare(internet, events),
            },
            ...(before === undefined
              ? []
              : [{ name: lastRelease, measure: () => forward(lab, internet, events, before) }]),
          ],
        },
      ],
      notes: [
        'The origins are loopback addresses, so there are no DNS lookups, and handshakes cost CPU time but no round trips.',
      ],
      close: async () => internet.close(),
    }
  },
}
