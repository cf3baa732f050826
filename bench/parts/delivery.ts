// P4: delivery at full load against a bare loop that signs and sends, at the same concurrency. P6: statements a delivery.
//
// The receiver, Millrace and Postgres share two cores, so any work in Postgres also slows down sending.
// pg_stat_statements counts all that the engine sends, from its start to its stop.
// `--before` runs that checkout's source in the same process, with a database of its own.
import type * as driver from '../../src/postgres/db/drivers/node-postgres.ts'
import type * as migrator from '../../src/postgres/db/migrate/migrate.ts'
import type * as files from '../../src/postgres/db/migrate/node-files.ts'
import { createBareSender } from '../harness/bare-sender.ts'
import type { Case, Contestant, Part, Sample } from '../harness/case.ts'
import { addWebhooks, publishKeyed, removeWebhooks, startEngine } from '../harness/deliveries.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { payloadText } from '../harness/load.ts'
import { lastRelease } from '../harness/options.ts'

interface Load {
  webhooks: number
  events: number
  /** Of the bare loop: what the engine allows itself by default. */
  concurrency: number
}

/** The rate of the bare loop. */
function bare({ receiver }: Lab, { webhooks, events, concurrency }: Load): Contestant {
  return {
    name: 'bare',
    settings: `a loop that signs and sends with undici's request, ${concurrency} at once`,
    async measure() {
      const count = webhooks * events
      const sender = await createBareSender(receiver.url, concurrency)
      const { done } = await receiver.expect(count)
      const start = performance.now()
      await Promise.all([sender.sendMany(count, concurrency, payloadText), done])
      const rate = count / ((performance.now() - start) / 1000)
      await sender.close()
      return { rate }
    },
  }
}

/**
 * Delivers a backlog: from the start of the engine to the last receipt.
 *
 * @param ofCustomers each webhook belongs to a customer, and gets `events` of its own
 */
export async function deliverBacklog(
  base: Base,
  lab: Lab,
  load: Omit<Load, 'concurrency'>,
  ofCustomers = false,
): Promise<Sample> {
  const stream = `bench-${crypto.randomUUID()}`
  const count = load.webhooks * load.events
  await addWebhooks(base, stream, lab.receiver.url, load.webhooks, ofCustomers)
  if (ofCustomers) await publishKeyed(base, stream, count, load.webhooks)
  else await publishKeyed(base, stream, load.events)
  const { done } = await lab.receiver.expect(count)
  await base.countStatements()
  const start = performance.now()
  const running = startEngine(base)
  await done
  const rate = count / ((performance.now() - start) / 1000)
  await running.stop({ withinMs: 5_000 })
  const statements = (await base.countStatements()) / count
  await removeWebhooks(base)
  return { rate, statements }
}

/** Another checkout's `deliverBacklog`, with its own driver and tables. */
async function openEarlier(
  lab: Lab,
  checkout: string,
): Promise<{ deliver(load: Load): Promise<Sample>; close(): Promise<void> }> {
  const from = <Module>(path: string): Promise<Module> => import(`${checkout}/${path}.ts`)
  const { createNodePostgresDb } = await from<typeof driver>('src/postgres/db/drivers/node-postgres')
  const { migrate } = await from<typeof migrator>('src/postgres/db/migrate/migrate')
  const { readMigrationFiles } = await from<typeof files>('src/postgres/db/migrate/node-files')
  const part = await from<{ deliverBacklog: typeof deliverBacklog }>('bench/parts/delivery')
  const base = await lab.openBase('delivery-before', { isEmpty: true })
  const db = createNodePostgresDb({ url: base.url, maxConnections: base.pool.options.max })
  await migrate(db, { files: await readMigrationFiles() })
  return {
    deliver: (load) => part.deliverBacklog({ ...base, db }, lab, load),
    close: () => db.close().then(base.close),
  }
}

export const delivery: Part = {
  async open(lab, { quick, before }) {
    const base = await lab.openBase('delivery')
    const earlier = before === undefined ? undefined : await openEarlier(lab, before)
    const loads: Load[] = quick
      ? [
          { webhooks: 1, events: 500, concurrency: 32 },
          { webhooks: 50, events: 10, concurrency: 128 },
        ]
      : [
          { webhooks: 1, events: 20_000, concurrency: 32 },
          { webhooks: 50, events: 400, concurrency: 128 },
        ]
    const cases: Case[] = loads.map((load) => ({
      id: `deliver-${load.webhooks}`,
      title: `deliver ${load.events.toLocaleString('en')} events to ${load.webhooks} webhooks`,
      units: { rate: 'deliveries/s', statements: 'statements/delivery' },
      contestants: [
        {
          name: 'Millrace',
          settings:
            'the engine with its defaults, timed from its start; so many that its connections, LISTEN and claim are a small part, and the same for both',
          measure: () => deliverBacklog(base, lab, load),
        },
        ...(earlier ? [{ name: lastRelease, measure: () => earlier.deliver(load) }] : []),
        bare(lab, load),
      ],
    }))
    return {
      cases,
      notes: [
        'Statements are counted by pg_stat_statements: everything the engine sent from start to stop, including LISTEN, claims and flushes.',
      ],
      async close() {
        await earlier?.close()
        await base.close()
      },
    }
  },
}
