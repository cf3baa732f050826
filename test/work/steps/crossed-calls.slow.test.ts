// Runs that call each other's keys at the same moment, in two processes.
import { expect, it } from 'vitest'
import type { Job } from '../../../src/app/entries/node-app.ts'
import { ended, uniqueName, useShop, ways } from './support/app-hosts.ts'

const shop = useShop()

it.each(Object.entries(ways))(
  'J12: runs that are parked without seeing each other end, in %s',
  async (_, start) => {
    const [left, right] = [uniqueName(), uniqueName()]
    // holds back the commit of a statement that parks a run, until the other one has looked for a cycle too
    await shop.query(`
      create function public.${left}() returns trigger language plpgsql as $$ begin
        perform nextval('public.${left}_parked');
        while pg_sequence_last_value('public.${left}_parked') < 2 loop perform pg_sleep(0.01); end loop;
        return null;
      end $$;
      create sequence public.${left}_parked;
      create constraint trigger ${left} after update on millrace.messages initially deferred for each row
        when (old.state = 'leased' and new.state = 'delayed' and new.type = '${left}') execute function public.${left}()`)
    let starts = 0
    async function open(name: string, other: string) {
      const app = shop.create()
      const callee: Job<string, unknown> = shop.create().job<string, unknown>(other, {}, () => null)
      const job = app.job<string, unknown>(name, {}, async ({ data, step }) => {
        if (data !== 'first') return data
        await step.run('meet', async () => {
          starts++
          await expect.poll(() => starts).toBe(2)
        })
        return step.call('other', callee, 'called', { key: 'k' })
      })
      const { id } = await app.store.queue(name).send({ data: 'first', type: left, key: 'k' })
      await start(app)
      return ended(job, id)
    }
    const runs = await Promise.all([open(left, right), open(right, left)])
    expect(runs).toContainEqual(
      expect.objectContaining({ state: 'failed', error: expect.stringContaining('which waits for it') }),
    )
  },
)
