-- Rechecks claims with a lease that may have ended. Counts the webhooks that each still holds, and sets when to look next.
-- Forgets a claim unless one of its webhooks is still leased, or has work that nobody could take (p_waiting). All others are
-- found by their next event or retry. Returns false if another worker is reviewing some of the claims at this moment.
--
-- The caller may lack a webhook's format, and can't tell then whether it has work. So settle_webhook makes a webhook with a
-- format in code due instead, which only those see who can take it (W11).
CREATE OR REPLACE FUNCTION "millrace"."review_leases"(p_tokens uuid[], p_waiting text[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_tokens uuid[];
  v_left text[];
  v_locked boolean;
BEGIN
  v_tokens := ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) FOR UPDATE SKIP LOCKED);
  WITH claim AS MATERIALIZED (
    SELECT l.token, min(w.lease_until) FILTER (WHERE CASE WHEN w.is_left THEN k.id IS NULL
          ELSE w.lease_until > now() OR w.id = ANY (p_waiting) END) AS ends_at,
        array_agg(k.id) AS left_ids, bool_or(w.is_left AND k.id IS NULL) AS locked,
        -- of those whose lease has ended, too: their worker may still give them back
        count(*) AS held
      FROM "millrace"."webhook_leases" l
      CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
      JOIN LATERAL (
        SELECT w.*, w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
          FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w ON w.lease_token = l.token
      LEFT JOIN LATERAL (
        SELECT k.id FROM "millrace"."webhooks" k WHERE w.is_left AND k.id = w.id FOR UPDATE SKIP LOCKED) k ON true
      WHERE l.token = ANY (v_tokens)
      GROUP BY l.token
  ), kept AS (
    UPDATE "millrace"."webhook_leases" l SET ends_at = c.ends_at, held = c.held
      FROM claim c WHERE l.token = c.token AND c.ends_at IS NOT NULL
  ), forgotten AS (
    DELETE FROM "millrace"."webhook_leases" l
      WHERE l.token = ANY (v_tokens)
        AND NOT EXISTS (SELECT FROM claim c WHERE c.token = l.token AND c.ends_at IS NOT NULL)
  )
  SELECT array_agg(i.id) FILTER (WHERE i.id IS NOT NULL), bool_or(c.locked) INTO v_left, v_locked
    FROM claim c CROSS JOIN unnest(c.left_ids) AS i (id);
  IF v_left IS NOT NULL THEN
    PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_left) AS i (id);
  END IF;
  RETURN cardinality(v_tokens) = cardinality(p_tokens) AND v_locked IS NOT TRUE;
END
$$;
