// What no test of lent transactions may leave behind. Postgres itself is the witness, so it works for every client.
import { afterEach, beforeAll, expect } from 'vitest'
import { openTransactions, type Shop } from '../../../work/steps/support/app-hosts.ts'
import { createLines } from './lines.ts'

/**
 * A deferred trigger runs in the statement that commits. If that is no COMMIT, the row was written outside of any transaction. And
 * if a transaction has rows of two cells, one was written in the other's, or was left there.
 */
const createStrays = `create table public.strays (cell text, n integer);
  create function public.note_stray() returns trigger language plpgsql as $$ begin
    if coalesce(current_query(), '') !~* 'commit|constraints'
      or coalesce(current_setting('test.cell', true), '') not in ('', new.cell)
    then insert into public.strays values (new.cell, new.n); end if;
    perform set_config('test.cell', new.cell, true);
    return null;
  end $$;
  create constraint trigger note_stray after insert on public.lines initially deferred
    for each row execute function public.note_stray()`

/** What is checked after each test, for a test that has to look earlier. */
export interface Invariants {
  /** The last statements of the open transactions. */
  openTransactions(): Promise<unknown[]>
  /** Returns the rows of a cell that were written outside of its transaction, and forgets them. */
  takeStrays(cell: string): Promise<unknown[]>
}

/** Creates `lines`. After each test, no row may have been written outside of its own. */
export function useLines(shop: Shop): Invariants {
  beforeAll(() => shop.query(`${createLines}; ${createStrays}`))
  afterEach(async () => expect(await shop.query('delete from public.strays returning *')).toEqual([]))
  return {
    openTransactions: () => openTransactions(shop),
    async takeStrays(cell) {
      const rows = await shop.query('delete from public.strays where cell = $1 returning n', [cell])
      return rows.map(({ n }) => n).toSorted()
    },
  }
}
