-- Cleans up what claims haven't: expired leases in queues without workers, finished messages and runs after their retention, and
-- expired dedupe keys. At most p_limit of each kind and queue; o_more means that there is more left. It skips locked rows. In a
-- database of another environment than p_environment, it does nothing.
CREATE OR REPLACE FUNCTION "millrace"."sweep_queues"(
  p_limit integer,
  p_environment text,
  OUT o_released bigint,
  OUT o_died bigint,
  OUT o_removed bigint,
  OUT o_forgotten bigint,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_swept record;
  v_count bigint;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  o_released := 0;
  o_died := 0;
  o_removed := 0;
  o_more := false;
  o_forgotten := 0;
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i
      WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    RETURN;
  END IF;
  PERFORM "millrace"."end_lost_transactions"(NULL);
  FOR v_queue_id IN SELECT q.id FROM "millrace"."queues" q ORDER BY q.id LOOP
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"(
      'sweep', v_queue_id::text, 'SELECT "millrace"."sweep_queue"($1::integer, $2[1]::integer)', ARRAY[p_limit]);
    v_swept := "millrace"."sweep_queue"(v_queue_id, p_limit);
    o_released := o_released + v_swept.o_released;
    o_died := o_died + v_swept.o_died;
    o_removed := o_removed + v_swept.o_removed;
    o_more := o_more OR v_swept.o_more;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet. The front of a shared limit stays, because its line is found by it.
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE f.queue_id >= 0 AND NOT (SELECT "millrace"."has_old_snapshot"());
  -- Keys that are valid until their message is done, as those of runs are at least, are checked again after a day.
  WITH expired AS MATERIALIZED (
    SELECT e.ctid AS row, (e.until_done OR (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = e.queue_id)) AND (
        SELECT m.id FROM "millrace"."messages" m WHERE m.id = e.message_id AND m.queue_id = e.queue_id AND m.state <> 'done'
      ) IS NOT NULL AS held
      FROM "millrace"."dedupe_keys" e
      WHERE e.expires_at <= v_now
      ORDER BY e.expires_at
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), kept AS (
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true,
        -- as in assign_shared_keys, because senders only call that for a time
        key = coalesce((
          SELECT s.key FROM "millrace"."runs" r, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS s (key)
            WHERE r.id = k.message_id AND r.dedupe_key || '' = k.key
              AND (SELECT o.key FROM "millrace"."dedupe_keys" o WHERE o.queue_id = k.queue_id AND o.key = s.key) IS NULL), k.key)
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.expires_at <= v_now ORDER BY o.expires_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."paces" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."paces" o WHERE o.next_at < v_now - interval '1 minute' FOR UPDATE SKIP LOCKED));
  -- take_blocked leaves these when the last blocked messages of a key go in another way
  DELETE FROM "millrace"."blocked_priorities" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."queues" q CROSS JOIN LATERAL (
      SELECT o.ctid FROM "millrace"."blocked_priorities" o
        WHERE o.queue_id = q.id AND (
          SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = q.id AND b.state = 'blocked' ORDER BY b.key DESC, b.id LIMIT 1) IS NULL
        LIMIT p_limit FOR UPDATE SKIP LOCKED) o));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."stopping_runs" s WHERE s.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."stopping_runs" o WHERE o.until < v_now - interval '1 minute'
      ORDER BY o.until LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  -- their runs were cancelled
  DELETE FROM "millrace"."limit_waits" w WHERE w.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."limit_waits" o
      WHERE o.due_at < v_now - interval '1 hour' AND o.run_id IS NOT NULL LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  o_more := "millrace"."forget_starts"(p_limit) OR o_more;
END
$$;
