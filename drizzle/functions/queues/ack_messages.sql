-- Marks messages as done: deletes them, or keeps them if the queue has a retention for finished messages.
--
-- All functions that settle messages (ack, retry, return, extend, fail) take the lease of each message (Q1). They
-- return the positions (from 1) of the messages whose lease was still valid, and don't change the others. A lease
-- ends when the message is settled, or when somebody claims or sweeps it after its time. Until then it stays valid,
-- so work that is done a moment late still counts.
--
-- If all leases were valid, which is nearly always the case, this returns {0}. Writing and reading a thousand
-- positions would take the caller as long as the rest of the result.
--
-- None of these functions checks the state: a message has a token if and only if it is `leased` (a check
-- constraint). With the state in the query, the planner would use the partial index of all leased or delayed
-- messages. They read the messages by id, and match the leases with a hash join.
CREATE OR REPLACE FUNCTION "millrace"."ack_messages"(p_queue text, p_ids bigint[], p_leases uuid[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, hash_joins) SET enable_hashjoin = on AS $$
DECLARE
  v_queue_id integer;
  v_retain_ms bigint;
  v_positions bigint[];
  v_keys text[];
  v_counted boolean;
  v_ids bigint[];
  v_is_job boolean;
BEGIN
  SELECT q.id, q.retain_finished_ms, q.concurrency IS NOT NULL, q.is_job INTO v_queue_id, v_retain_ms, v_counted, v_is_job
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN CASE WHEN p_ids = '{}' THEN p_ids ELSE "millrace"."ack_runs"(p_queue, p_ids, p_leases, NULL, NULL, false) END;
  ELSIF v_retain_ms IS NULL AND p_leases[1] = ALL (p_leases) THEN
    -- usually they are from one claim, which needs no join
    WITH done AS (
      DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.lease_token = p_leases[1]
        RETURNING m.id, m.key
    )
    SELECT array_agg(d.id), array_agg(d.key) FILTER (WHERE d.key IS NOT NULL) INTO v_ids, v_keys FROM done d;
    IF cardinality(v_ids) < cardinality(p_ids) THEN
      v_positions := ARRAY(SELECT array_position(p_ids, unnest(v_ids)));
    END IF;
  ELSIF v_retain_ms IS NULL THEN
    WITH done AS (
      DELETE FROM "millrace"."messages" m
        USING unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  ELSE
    WITH done AS (
      UPDATE "millrace"."messages" m
        SET state = 'done', lease_token = NULL, due_at = clock_timestamp() + v_retain_ms * interval '1 ms'
        FROM unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  -- others may be waiting for these places of the queue's concurrency; ack_and_claim decides after its claim
  IF v_counted AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  IF cardinality(coalesce(v_ids, v_positions)) = cardinality(p_ids) THEN
    RETURN '{0}';
  END IF;
  RETURN coalesce(v_positions, '{}');
END
$$;
