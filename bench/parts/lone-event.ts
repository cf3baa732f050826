// P110: the instructions that Postgres needs for an event with a forwarder, counted by callgrind in one warm session.
//
// The stream has 2,000 customers with a webhook each, and events have 2 KB. A lone event is a publish, a claim and a fifth of a
// flush, as at 20 events a second. In the second case, each webhook has a dead letter, credentials, two secrets and a format in
// code. A first claim finds no lease of an earlier one. The other cases leave out the publish. `--before` counts that checkout, too.
import type { Part, Sample } from '../harness/case.ts'
import { openCountedSites, type Site } from '../harness/counted-sites.ts'

export async function loneEvents({ forwarder, count, next }: Site, events: number): Promise<Sample> {
  async function trickle(length: number, perFlush: number): Promise<void> {
    for (let n = 1; n <= length; n++) {
      await forwarder.publish(next(1))
      await forwarder.deliver(1)
      if (n % perFlush === 0) await forwarder.flush()
    }
  }
  // Postgres plans a statement anew the first five times
  await trickle(7, 1)
  const all = (await count(() => trickle(events, 5))) / events
  await forwarder.publish(next(1))
  const claim = await count(() => forwarder.deliver(1))
  await forwarder.flush()
  return { all, claim }
}

async function atOnce({ forwarder, count, next }: Site, events: number): Promise<Sample> {
  // a claim of many webhooks has statements of its own, which have to be planned first
  await forwarder.publish(next(20))
  await forwarder.deliver(20)
  await forwarder.flush()
  await forwarder.publish(next(events))
  const claim = await count(() => forwarder.deliver(events))
  return { claim, flush: await count(forwarder.flush) }
}

export const loneEvent: Part = {
  name: 'lone-event',
  async open(_lab, options) {
    const [customers, events] = options.quick ? [100, 5] : [2_000, 10]
    const { caseOf, close } = await openCountedSites(options, customers)
    const lone = { all: 'million instructions', claim: 'in a first claim' }
    const many = { claim: 'million instructions to claim', flush: 'to flush' }
    return {
      cases: [
        caseOf({ id: 'lone-plain', title: 'a lone event', units: lone }, 'plain', (site) =>
          loneEvents(site, events),
        ),
        caseOf({ id: 'lone-rare', title: 'the same, with four rare cases', units: lone }, 'rare', (site) =>
          loneEvents(site, events),
        ),
        caseOf({ id: 'lone-eight', title: 'eight events at once', units: many }, 'plain', (site) =>
          atOnce(site, 8),
        ),
        caseOf(
          { id: 'lone-backlog', title: 'a backlog for a tenth of the customers', units: many },
          'plain',
          (site) => atOnce(site, customers / 10),
        ),
      ],
      close,
    }
  },
}
