// P13 and P15: many customers with a webhook each. One event for each of them, and nothing at all.
//
// Each customer's single event needs a lease, an entry in the delivery log and an update of the webhook. That takes
// Postgres about as long as Millrace needs to send it.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import { addWebhooks, removeWebhooks } from '../harness/deliveries.ts'
import { startForwarderProcess } from '../harness/forwarder-process.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { deliverBacklog } from './delivery.ts'

/** How long it is left alone before its memory is read: what its start left behind has gone, or has come to stay. */
const idleMs = 5_000

/** Events for each customer in turn, against as many to one webhook. */
function backlog(base: Base, lab: Lab, count: number): Case {
  return {
    id: 'customers',
    title: `one event for each of ${count.toLocaleString('en')} customers`,
    units: { rate: 'deliveries/s', statements: 'statements/delivery' },
    contestants: [
      {
        name: 'Millrace',
        settings: 'one stream, a webhook for each customer',
        measure: () => deliverBacklog(base, lab, { webhooks: count, events: 1 }, true),
      },
      {
        name: '1 webhook',
        settings: 'as many events, as in P4',
        measure: () => deliverBacklog(base, lab, { webhooks: 1, events: count }),
      },
    ],
  }
}

async function idle(base: Base, lab: Lab, count: number): Promise<Sample> {
  await addWebhooks(base, 'idle', lab.receiver.url, count, true)
  const forwarder = await startForwarderProcess(base.url)
  await delay(idleMs)
  const { now } = await forwarder.memory()
  await base.countStatements()
  await delay(idleMs)
  const statements = await base.countStatements()
  await forwarder.stop()
  await removeWebhooks(base)
  return { rss: now, statements }
}

export const customers: Part = {
  async open(lab, { quick }) {
    const base = await lab.openBase('customers')
    const [many, idleOnes] = quick ? [100, 100] : [10_000, 100_000]
    return {
      cases: [
        backlog(base, lab, many),
        {
          id: 'customers-idle',
          title: `a forwarder with ${idleOnes.toLocaleString('en')} idle customers`,
          units: { rss: 'MB', statements: 'statements in 5 s' },
          once: true,
          contestants: [{ name: 'Millrace', measure: () => idle(base, lab, idleOnes) }],
        },
      ],
      close: () => base.close(),
    }
  },
}
