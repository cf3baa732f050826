-- Whether events that wait for a job's `runOptions` may give a dedupe key to a new run (R26). Returns the offset up to which
-- they have to be routed first; null: locate_run has the answer. Both use the snapshot of the caller's statement. The
-- events of the caller's own transaction don't count.
--
-- @param p_dedupe_key with its tenant, if the call has one: see stored_dedupe_key
-- @param p_through an earlier result, so that later events don't count; null: all count
CREATE OR REPLACE FUNCTION "millrace"."unrouted_through"(p_queue text, p_dedupe_key text, p_through bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_trigger record;
  v_queue_id integer;
  v_through bigint;
  v_starts boolean := false;
  v_cancels boolean := false;
BEGIN
  FOR v_trigger IN
    SELECT t.queue_id, t.cancels, t."offset", t AS whole, least(h.head, p_through) AS through FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue)
        AND t.routing IS NOT NULL AND t.retired_at IS NULL AND least(h.head, p_through) > t."offset"
  LOOP
    CONTINUE WHEN "millrace"."waiting_offsets"(v_trigger.whole, v_trigger."offset", v_trigger.through, 1, false) = '{}';
    v_queue_id := v_trigger.queue_id;
    v_through := greatest(v_through, v_trigger.through);
    v_starts := v_starts OR NOT v_trigger.cancels;
    v_cancels := v_cancels OR v_trigger.cancels;
  END LOOP;
  IF NOT v_starts OR NOT (SELECT j.declaration ? 'hasRunOptions' FROM "millrace"."jobs" j WHERE j.queue_id = v_queue_id) THEN
    RETURN NULL;
  END IF;
  -- While the key is taken, its events are duplicates, unless they replace the run or a cancellation frees it.
  IF NOT v_cancels AND EXISTS (
    SELECT FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key AND k.first_sent_at IS NULL
      AND (NOT k.until_done AND NOT k.unless_failed AND k.expires_at > clock_timestamp()
        OR (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done')
  ) THEN
    RETURN NULL;
  END IF;
  RETURN v_through;
END
$$;
