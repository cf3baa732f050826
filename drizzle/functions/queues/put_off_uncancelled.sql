-- Delays the messages that a claim could not cancel, because another transaction has locked a run that ends with them. If they
-- stayed ready, each claim would choose them again, and never reach those behind. The caller has the locks of their keys.
CREATE OR REPLACE FUNCTION "millrace"."put_off_uncancelled"(p_queue_id integer, p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_keys text[];
BEGIN
  WITH delayed AS (
    UPDATE "millrace"."messages" m SET state = 'delayed', due_at = clock_timestamp() + interval '1 second'
      WHERE m.id = ANY (p_ids) AND m.state || '' = 'ready' RETURNING m.key)
  SELECT array_agg(DISTINCT d.key) INTO v_keys FROM delayed d WHERE d.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
END
$$;
