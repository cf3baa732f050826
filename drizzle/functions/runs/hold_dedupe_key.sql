-- Keeps senders from the dedupe key of a failed run that is about to go on by itself, and returns whether it still may. It may not
-- if a sender has the key just now, because that could be sending a later run.
CREATE OR REPLACE FUNCTION "millrace"."hold_dedupe_key"(p_id bigint, p_queue_id integer, p_key text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_tenant CONSTANT text := (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = p_id);
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_key, v_tenant);
BEGIN
  PERFORM "millrace"."assign_shared_keys"(p_queue_id, ARRAY[p_key], ARRAY[v_tenant]);
  -- As in reopen_runs. Only an insert waits for a sender who is inserting the key.
  IF (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key) IS NULL THEN
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
      VALUES (p_queue_id, v_key, p_id, clock_timestamp() + interval '24 hours', true) ON CONFLICT DO NOTHING;
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key FOR UPDATE SKIP LOCKED;
  RETURN FOUND AND "millrace"."closed_by"(p_id) IS NULL;
END
$$;
