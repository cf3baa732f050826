// What two customers do with the app of exports-process.ts.
import { setTimeout } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Api } from './api.ts'

export interface Sent {
  id: number
  duplicate: boolean
}

/** Asks for an export. Its dedupe key is its name, and its event has the data `exported NAME of TENANT`. */
export function askForExport(api: Api, tenant: string, name: string): Promise<Sent> {
  return api('POST /jobs/export/runs', { tenant, dedupeKey: name, data: `${name} of ${tenant}` })
}

export interface CustomerTraffic {
  /** Sends the following requests to these servers in turn. Resolves once each has had some, and no other has one open. */
  moveTo(...servers: Api[]): Promise<void>
  /** Returns the data of the events that the requests have to cause. Throws if a request has failed. */
  end(): Promise<string[]>
}

/** Each round publishes an event and asks for an export. It then repeats the last round and an old one, which must change nothing. */
export function startCustomers(first: Api): CustomerTraffic {
  let servers = [first]
  const state = { isOver: false }
  const rounds: { offset: number; id: number }[] = []
  const tenantOf = (round: number): string => (round % 2 === 0 ? 'acme' : 'globex')

  async function request(round: number, api: Api): Promise<(typeof rounds)[number]> {
    const [tenant, name] = [tenantOf(round), `order ${round}`]
    const [{ offset }, { id }] = await Promise.all([
      api<{ offset: number }>(
        'POST /streams/events/events',
        { type: 'order.placed', tenant, data: name },
        { 'idempotency-key': name },
      ),
      askForExport(api, tenant, name),
    ])
    return { offset, id }
  }

  async function keepBusy(): Promise<void> {
    for (let round = 0; !state.isOver; round++) {
      const api = servers[round % servers.length]!
      rounds.push(await request(round, api))
      for (const earlier of [Math.max(round - 1, 0), Math.floor(round / 3)])
        expect(await request(earlier, api), `the repeat of round ${earlier}`).toEqual(rounds[earlier])
      await setTimeout(50)
    }
  }

  const busy = keepBusy()
  // `moveTo` and `end` report its error
  busy.catch(() => {})
  return {
    async moveTo(...next) {
      servers = next
      const wanted = rounds.length + 6
      while (rounds.length < wanted) await Promise.race([busy, setTimeout(20)])
    },
    async end() {
      state.isOver = true
      await busy
      return rounds.flatMap((_, round) => [`order ${round}`, `exported order ${round} of ${tenantOf(round)}`])
    },
  }
}
