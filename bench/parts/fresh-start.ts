// P53: like P13, but in a new process, where no code is optimized yet and no statement has a plan.
import type { Part, Sample } from '../harness/case.ts'
import { addWebhooks, publishKeyed, removeWebhooks } from '../harness/deliveries.ts'
import { bundleForwarder, startForwarderProcess } from '../harness/forwarder-process.ts'
import type { Base, Lab } from '../harness/lab.ts'

/** From the moment the forwarder is ready until the last receipt. @param customers 0: one webhook for all events */
async function firstDeliveries(
  base: Base,
  { receiver }: Lab,
  count: number,
  customers: number,
): Promise<Sample> {
  const stream = `fresh-${crypto.randomUUID()}`
  await addWebhooks(base, stream, receiver.url, Math.max(customers, 1), customers > 0)
  await publishKeyed(base, stream, count, customers)
  const { done } = await receiver.expect(count)
  const forwarder = await startForwarderProcess(base.url)
  const start = performance.now()
  await done
  const rate = count / ((performance.now() - start) / 1000)
  await forwarder.stop()
  await removeWebhooks(base)
  return { rate }
}

export const freshStart: Part = {
  name: 'fresh-start',
  async open(lab, { quick }) {
    const base = await lab.openBase('fresh-start')
    await bundleForwarder()
    const count = quick ? 100 : 2_000
    return {
      cases: [
        {
          id: 'fresh-start',
          title: `a freshly started forwarder delivers one event for each of ${count.toLocaleString('en')} customers`,
          units: { rate: 'deliveries/s' },
          contestants: [
            {
              name: 'Millrace',
              settings: 'a new process in each round, timed from when it is ready',
              measure: () => firstDeliveries(base, lab, count, count),
            },
            {
              name: '1 webhook',
              settings: 'as many events',
              measure: () => firstDeliveries(base, lab, count, 0),
            },
          ],
        },
      ],
      close: () => base.close(),
    }
  },
}
