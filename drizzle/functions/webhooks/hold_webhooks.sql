-- The first step of write_outcomes: locks the webhooks whose lease is still valid, which the token proves. It waits
-- for no row lock, so a transaction that locks one webhook doesn't delay the others: o_busy has those that someone
-- else is changing right now. Later statements in the same call have a newer snapshot than the locks. The state is
-- only returned for webhooks that aren't both active and healthy, because arrays cost time by their length.
CREATE OR REPLACE FUNCTION "millrace"."hold_webhooks"(
  p_ids text[],
  p_tokens uuid[],
  OUT o_ids text[],
  OUT o_not_healthy text[],
  OUT o_states text[],
  OUT o_failing_since timestamptz[],
  OUT o_disable_after timestamptz[],
  OUT o_busy text[],
  OUT o_lost text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, hash_joins) AS $$
BEGIN
  IF p_ids = '{}' THEN
    RETURN;
  END IF;
  SELECT coalesce(array_agg(h.id), '{}'), array_agg(h.id) FILTER (WHERE h.not_healthy),
      array_agg(h.state) FILTER (WHERE h.not_healthy), array_agg(h.failing_since) FILTER (WHERE h.not_healthy),
      array_agg(h.disable_after) FILTER (WHERE h.not_healthy)
    INTO o_ids, o_not_healthy, o_states, o_failing_since, o_disable_after
    FROM (
      SELECT w.id, w.state, w.failing_since, w.disable_after,
          w.state <> 'active' OR w.failing_since IS NOT NULL OR w.disable_after IS NOT NULL OR w.saturated AS not_healthy
        FROM "millrace"."webhooks" w
        JOIN unnest(p_ids, p_tokens) AS l (id, token) ON l.id = w.id AND l.token = w.lease_token
        WHERE w.id = ANY (p_ids)
        FOR UPDATE OF w SKIP LOCKED
    ) h;
  IF cardinality(o_ids) < cardinality(p_ids) THEN
    SELECT array_agg(w.id) INTO o_busy FROM "millrace"."webhooks" w
      JOIN unnest(p_ids, p_tokens) AS l (id, token) ON l.id = w.id AND l.token = w.lease_token
      WHERE w.id = ANY (p_ids) AND w.id NOT IN (SELECT h.id FROM unnest(o_ids) AS h (id));
    o_lost := ARRAY(
      SELECT l.id FROM unnest(p_ids) AS l (id)
      EXCEPT SELECT h.id FROM unnest(o_ids || o_busy) AS h (id));
  END IF;
END
$$;
