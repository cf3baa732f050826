-- Deletes runs that have no message, with their steps, entries and dead letters. Returns how many. They have ended, except those of
-- replace_messages, which haven't started. It skips those that are locked: they are just being retried, or get a copy of their event's
-- data.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
  v_have_ended boolean;
  v_sharing bigint[] := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
BEGIN
  v_busy := v_busy || ARRAY(
    SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) EXCEPT SELECT unnest(v_sharing));
  SELECT coalesce(array_agg(r.id), '{}'), bool_or(r.state IS NOT NULL) INTO v_ids, v_have_ended FROM (
    SELECT r.id, r.state FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED) r;
  PERFORM "millrace"."pass_on_events"(v_ids) WHERE v_have_ended;
  v_ids := "millrace"."remove_fan_outs"(v_ids);
  IF v_have_ended THEN
    PERFORM "millrace"."keep_closed"(v_ids);
  END IF;
  PERFORM "millrace"."free_dedupe_keys"(ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) AND r.state <> 'succeeded'), false);
  -- an erasure finds dedupe keys by their runs
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) RETURNING r.id, r.queue_id, r.tenant, r.dedupe_key)
  INSERT INTO "millrace"."dedupe_tenants" (tenant, message_id, queue_id, key, expires_at)
    SELECT g.tenant, g.id, g.queue_id, g.dedupe_key, k.expires_at FROM gone g CROSS JOIN LATERAL (
      -- both forms: see assign_shared_keys
      SELECT k.message_id, k.expires_at FROM "millrace"."dedupe_keys" k
        WHERE k.queue_id = g.queue_id AND k.key IN (g.dedupe_key, "millrace"."stored_dedupe_key"(g.dedupe_key, g.tenant)) OFFSET 0) k
      WHERE g.tenant IS NOT NULL AND g.dedupe_key IS NOT NULL AND k.message_id = g.id AND v_have_ended
    ON CONFLICT DO NOTHING;
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  DELETE FROM "millrace"."run_entries" e WHERE e.run_id = ANY (v_ids);
  IF v_have_ended THEN
    DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (v_ids);
  END IF;
  IF v_sharing <> '{}' THEN
    DELETE FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_ids);
  END IF;
  IF v_dead <> '{}' THEN
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids);
  END IF;
  RETURN cardinality(v_ids);
END
$$;
