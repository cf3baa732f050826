-- Deletes waiting messages, and returns their ids. Messages that are leased or done aren't deleted. It locks
-- in the order of a send that replaces them: dedupe rows, keys, messages. For a job, it is cancel_runs, which may wait.
CREATE OR REPLACE FUNCTION "millrace"."cancel_messages"(p_queue text, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_keys text[];
  v_cancelled bigint[];
  v_frees_dedupe_keys boolean;
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN "millrace"."cancel_runs"(
      ARRAY(SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id
        UNION ALL (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.queue_id + 0 = v_queue_id ORDER BY d.id)),
      NULL, false, true, false);
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.unless_failed AND k.message_id = ANY (p_ids) ORDER BY k.key FOR UPDATE;
  v_frees_dedupe_keys := FOUND;
  SELECT array_agg(DISTINCT m.key) INTO v_keys
    FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."lock_keys"(v_queue_id, v_keys);
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.state IN ('ready', 'delayed', 'blocked')
      RETURNING m.id
  )
  SELECT array_agg(g.id) INTO v_cancelled FROM gone g;
  PERFORM "millrace"."free_dedupe_keys"(v_cancelled, true) WHERE v_frees_dedupe_keys;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  RETURN coalesce(v_cancelled, '{}');
END
$$;
