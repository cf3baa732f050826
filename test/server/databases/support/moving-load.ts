import { sql } from 'drizzle-orm'
import { createClient } from 'millrace/client'
import { expect } from 'vitest'
import { moveTenant } from '../../../../src/server/databases/move-tenant.ts'
import type { Databases } from '../../../../src/server/databases/placements.ts'
import { createSharedSettings } from '../../../../src/server/databases/shared-settings.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import {
  createSharedDelivery,
  startDelivery,
  type DeliverySetup,
} from '../../../../src/runtime/node/start-delivery.ts'
import { createSystemPorts, silentLog } from '../../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import type { Sender } from '../../../../src/webhooks/sending/sender.ts'
import type { Random } from '../../../support/random.ts'
import { createInstallation } from './installation.ts'
import { tenants, underTenantLoad, type LoadReport } from './tenant-load.ts'

/**
 * Moves tenants between three databases at random, so many times.
 *
 * @returns also `mishaps`: the senders' warnings and their requests without a response, which may explain a violation
 */
export async function moveUnderLoad(
  seed: string,
  moves: number,
): Promise<LoadReport & { mishaps: string[] }> {
  const seen: SeenBySenders = { mishaps: [], timedOut: new Set() }
  const installation = await createInstallation(['home', 'eu', 'us'])
  const { app, rootKey: key, databases, sealer } = installation
  const fetch = async (input: unknown, init?: RequestInit) => app.fetch(new Request(input as string, init))
  const client = createClient({ url: 'http://millrace.test', key, fetch: fetch as typeof globalThis.fetch })
  const deliveries = Array.from(databases, ([name, db]) => deliverFrom(name, { db, sealer }, seen))
  try {
    const report = await underTenantLoad({
      client,
      seed,
      async begun() {
        const shared = createSharedSettings(databases)
        for (const name of databases.keys()) await shared.copyTo(name)
      },
      trouble: (random) => moveAtRandom(databases, random, moves),
      hasTimedOut: ({ sender }) => seen.timedOut.has(sender),
    })
    for (const db of databases.values()) await expect.poll(() => leasesIn(db), patience).toEqual([])
    return { ...report, mishaps: seen.mishaps }
  } finally {
    await Promise.all(deliveries.map(({ stop }) => stop()))
    await installation.close()
  }
}

const patience = { timeout: 60_000 }
/** A webhook that has moved leaves none behind. */
const leasesIn = (db: Db) => runQuery(db, sql`select l.webhook_ids from ${db.tables.webhookLeases} l`)

interface SeenBySenders {
  mishaps: string[]
  /**
   * The names of the requests that have timed out. The receiver shares this process, and Node accepts one connection
   * in each turn of its event loop. On a busy machine, a burst of new connections can wait for longer than the timeout.
   */
  timedOut: Set<string>
}

/** Each request has a name, such as `eu #7`, so that a violation can say which database it came from. */
function deliverFrom(
  name: string,
  setup: Pick<DeliverySetup, 'db' | 'sealer'>,
  { mishaps, timedOut }: SeenBySenders,
): { stop(): Promise<void> } {
  const note = (text: string): void =>
    void mishaps.push(`${Math.round(performance.now())} ms, ${name}: ${text}`)
  const warn = ({ err }: { err?: unknown }, message: string): void => note(`${message} (${String(err)})`)
  const ports = createSystemPorts({ ...silentLog, warn, error: warn })
  const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  const shared = createSharedDelivery({ settings, ports }, () => [])
  let sent = 0
  const send: Sender['send'] = async (request) => {
    const sentBy = `${name} #${++sent}`
    const deadline = performance.now() + request.timeoutMs
    const result = await shared.sender.send({
      ...request,
      headers: { ...request.headers, 'x-sent-by': sentBy },
    })
    if (result.kind === 'answer') return result
    note(`${result.reason} for ${sentBy}, to ${new URL(request.url).pathname}`)
    if (result.reason === 'timeout' && performance.now() >= deadline) timedOut.add(sentBy)
    return result
  }
  const sender = { ...shared.sender, send }
  // A move aborts requests that are still open after this time (backlog.slow.test.ts). The receiver shares this process,
  // so with the default, a stall of one second would repeat a request that the receiver counts as a success.
  const engine = { spillAfterMs: 30_000 }
  const delivery = startDelivery({ ...setup, settings, ports, engine, shared: { ...shared, sender } })
  return {
    async stop() {
      await delivery.stop({ withinMs: 1_000 })
      await shared.sender.close()
    },
  }
}

/** Some are broken off, and go on with the next one. */
async function moveAtRandom(databases: Databases, random: Random, moves: number): Promise<void> {
  const ports = createSystemPorts()
  for (let moved = 0; moved < moves;) {
    const [tenant, to] = [random.pick(tenants), random.pick([...databases.keys()])]
    const patience = random.chance(0.3) ? AbortSignal.timeout(random.whole(10, 300)) : undefined
    try {
      const { from } = await moveTenant(databases, ports, {
        tenant,
        to,
        ...(patience && { signal: patience }),
      })
      if (from !== to) moved += 1
    } catch (error) {
      if (patience?.aborted !== true) throw error
    }
  }
}
