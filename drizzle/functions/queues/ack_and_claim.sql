-- Acknowledges messages and claims others, so that the next message of a key needs no round trip of its own. The first
-- row only has o_held, the result of ack_messages. The others are those of claim_messages. p_keys are the keys of the
-- acknowledged messages: if the claim takes the next message of each, and leaves no place of the queue's
-- concurrency that a message waits for, nobody is woken.
--
-- It claims with the locks of the acknowledgement. So it only tries shared limits, and claims nothing if one is busy.
CREATE OR REPLACE FUNCTION "millrace"."ack_and_claim"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean,
  p_worker text,
  p_ids bigint[],
  p_leases uuid[],
  p_keys text[]
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean,
  o_held bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_durability text := current_setting('synchronous_commit');
  v_queue_id integer;
  v_ordered boolean;
  v_concurrency integer;
  v_has_limits boolean;
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL, q.concurrency, q.limit_options IS NOT NULL
    INTO v_queue_id, v_ordered, v_concurrency, v_has_limits FROM "millrace"."queues" q WHERE q.name = p_queue;
  PERFORM set_config('millrace.claims_next', CASE WHEN v_ordered THEN 'on' ELSE 'off' END, true);
  o_held := "millrace"."ack_messages"(p_queue, p_ids, p_leases);
  RETURN NEXT;
  IF NOT v_has_limits OR "millrace"."lock_limits"(v_queue_id, false) THEN
    RETURN QUERY SELECT l.*, NULL::bigint[] FROM "millrace"."claim_messages"(
      p_queue, p_limit, p_types, p_lease_ms, p_environment, p_ahead_ms, p_target_version, p_can_start, p_worker) l;
  END IF;
  -- a claim doesn't wait for the disk, but an acknowledgement does
  PERFORM set_config('synchronous_commit', v_durability, true), set_config('millrace.claims_next', 'off', true);
  IF v_ordered AND EXISTS (
    SELECT FROM unnest(p_keys) AS u (key)
      CROSS JOIN LATERAL "millrace"."head_of_key"(v_queue_id, u.key) h
      WHERE (SELECT m.state FROM "millrace"."messages" m WHERE m.id = h.o_id) <> 'leased'
  ) OR v_concurrency IS NOT NULL AND "millrace"."free_places"(v_queue_id, v_concurrency) > 0
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
END
$$;
