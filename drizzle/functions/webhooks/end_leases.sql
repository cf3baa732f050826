-- Notes that webhooks of these claims were given back: p_counts has their number for each claim. Forgets claims that hold none.
CREATE OR REPLACE FUNCTION "millrace"."end_leases"(p_tokens uuid[], p_counts integer[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_tokens uuid[];
  v_ended integer;
BEGIN
  -- one that another worker is reviewing at this moment is left to the next review
  v_tokens := ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) FOR UPDATE SKIP LOCKED);
  DELETE FROM "millrace"."webhook_leases" l WHERE l.token = ANY (v_tokens) AND l.held <= p_counts[array_position(p_tokens, l.token)];
  GET DIAGNOSTICS v_ended = ROW_COUNT;
  IF v_ended < cardinality(v_tokens) THEN
    UPDATE "millrace"."webhook_leases" l SET held = l.held - p_counts[array_position(p_tokens, l.token)] WHERE l.token = ANY (v_tokens);
  END IF;
END
$$;
