import type pg from 'pg'

/** What a forwarder does at 100 events a second. */
export const pace = { claimMs: 25, claimsPerFlush: 10, eventsPerFlush: 25 }

/**
 * Leaves the dead rows of a forwarder's last `seconds`, in which these webhooks have had events in turn. Each claim leaves a lease,
 * and each event two versions of its webhook. They are written flush by flush, because their order decides how many share a page.
 * Rows are found by `ctid`, since an index would step over all earlier versions. Nothing else may change the webhooks meanwhile.
 *
 * @param ids a multiple of `pace.eventsPerFlush`
 */
export async function leaveDeadRows(pool: pg.Pool, ids: readonly string[], seconds: number): Promise<void> {
  const { claimMs, claimsPerFlush: claims, eventsPerFlush: events } = pace
  await pool.query(`do $$
    declare
      v_ids text[] := '{${ids.join()}}';
      v_rows tid[] := array(select w.ctid from unnest(v_ids) with ordinality i (id, n) join millrace.webhooks w using (id) order by n);
      v_stream integer := (select stream_id from millrace.webhooks where id = v_ids[1]);
      v_worker text := left(gen_random_uuid()::text, 18);
      v_end timestamptz := now() - interval '${seconds} s';
      v_at integer;
      v_written tid[];
    begin
      for flush in 0 .. ${(seconds * 1000) / (claimMs * claims) - 1} loop
        set local synchronous_commit = off;
        set local enable_seqscan = off;
        set local plan_cache_mode = force_generic_plan;
        v_at := flush * ${events} % ${ids.length};
        with leases as (
          insert into millrace.webhook_leases (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
            select (v_worker || right(gen_random_uuid()::text, 18))::uuid, ids, cardinality(ids),
                v_end + (flush * ${claims} + n) * interval '${claimMs} ms', v_stream, 1, '{}'
              from generate_series(1, ${claims}) n,
                lateral (select v_ids[v_at + (n - 1) * ${events} / ${claims} + 1 : v_at + n * ${events} / ${claims}] as ids) i
            returning ctid)
        select array_agg(ctid) into v_written from leases;
        delete from millrace.webhook_leases where ctid = any (v_written);
        with leased as (
          update millrace.webhooks set lease_token = gen_random_uuid(), lease_until = now(), lease_version = lease_version + 1
            where ctid = any (v_rows[v_at + 1 : v_at + ${events}]) returning ctid)
        select array_agg(ctid) into v_written from leased;
        with released as (
          update millrace.webhooks set lease_token = null, lease_until = null where ctid = any (v_written) returning ctid)
        select array_agg(ctid) into v_written from released;
        assert cardinality(v_written) = ${events}, 'somebody else has changed a webhook';
        v_rows[v_at + 1 : v_at + ${events}] := v_written;
        commit;
      end loop;
    end $$`)
}
