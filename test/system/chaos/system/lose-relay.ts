import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { createMillrace } from 'millrace'
import { createNodePostgresDb } from 'millrace/node-postgres'
import { query } from '../../../postgres/failover/replicated-postgres.ts'

/** The settings of a server whose commits take 20 ms. */
export const slowCommits = { fsync: 'on', commit_delay: 20_000, commit_siblings: 0 }

const giveUpMs = 120_000

/** Sessions that run the relay, while its offer is open. */
const relays = `from pg_stat_activity where state = 'active' and query like 'call %relay_wakes%'
  and millrace.relay_offer_ms() > 300 and query_start < now() - interval '100 ms'`

/**
 * Makes commits queue until Millrace starts the relay, and then kills its session. Nobody reads what this publishes, so its wakes
 * repair nothing. Postgres may crash meanwhile.
 *
 * @param otherwise ends the relay in another way
 */
export async function loseRelay(url: string, otherwise?: () => Promise<void>): Promise<void> {
  const lost = new AbortController()
  const giveUpAt = performance.now() + giveUpMs
  let cause: unknown
  async function repeat(work: (client: pg.Client) => Promise<unknown>): Promise<void> {
    const goesOn = (): boolean => !lost.signal.aborted && performance.now() < giveUpAt
    while (goesOn()) {
      const client = new pg.Client({ connectionString: url, application_name: 'crowd' }).on('error', () => {})
      try {
        await client.connect()
        while (goesOn()) await work(client)
      } catch (error) {
        cause = error
        await delay(100)
      }
      void client.end()
    }
  }
  async function keepWriting(): Promise<void> {
    // writers that share a store soon share their wakes too (burst-wakes.ts), and then need no relay
    const store = createMillrace({ db: createNodePostgresDb({ url }) })
    await repeat(async (tx) => {
      await tx.query('begin')
      await store.stream('crowd').publish({ type: 'made', data: 0 }, { tx })
      await tx.query('commit')
    })
    await store.close()
  }
  async function kill(client: pg.Client): Promise<void> {
    const { rowCount } = await client.query(
      `select ${otherwise ? '' : 'pg_terminate_backend(pid)'} ${relays}`,
    )
    if (rowCount === 0) return delay(20)
    lost.abort()
  }
  await Promise.all([repeat(kill).then(otherwise), ...Array.from({ length: 14 }, keepWriting)])
  if (!lost.signal.aborted) throw new Error('no relay has run', { cause })
}

/** Returns a function that counts the wakes that others than the crowd have left from now on, while no relay ran. */
export async function countOrphans(url: string): Promise<() => Promise<number>> {
  await query(
    url,
    `create sequence public.orphans;
    create function public.count_orphan() returns trigger language plpgsql as $$ begin
      perform nextval('public.orphans') where millrace.relay_state() <> 'running';
      return null;
    end $$;
    create trigger count_orphan after insert on millrace.left_wakes for each row
      when (new.seen is null and current_setting('application_name') <> 'crowd') execute function public.count_orphan()`,
  )
  return async () =>
    (await query(url, `select generate_series(1, pg_sequence_last_value('public.orphans'))`)).length
}
